/** `plasma flare`, also installed as `flaredb`: registers the FlareDB commands. */

import type { Command } from 'commander'
import { useLocalNode } from '../local-node.ts'
import { addBatchCommand } from './batch.ts'
import { addBenchCommand } from './bench.ts'
import { addFsckCommand } from './fsck.ts'
import { addKeyCommands } from './kv.ts'
import { addFileCommands } from './load.ts'
import { addNamespaceCommands } from './namespaces.ts'
import { addRecoverCommand } from './recover.ts'
import { addRegionCommands } from './regions.ts'
import { withSharedOptions } from './run.ts'
import { addStoreCommands, addTimestampCommand } from './stores.ts'
import { addTxnCommand } from './txn.ts'
import { addWatchCommand } from './watch.ts'

export function defineCommand(flare: Command): void {
  withSharedOptions(flare).hook('preAction', useLocalNode)
  addKeyCommands(flare)
  addWatchCommand(flare)
  addBatchCommand(flare)
  addTxnCommand(flare)
  addNamespaceCommands(flare)
  addRegionCommands(flare)
  addStoreCommands(flare)
  addTimestampCommand(flare)
  addFileCommands(flare)
  addFsckCommand(flare)
  addRecoverCommand(flare)
  addBenchCommand(flare)
}
