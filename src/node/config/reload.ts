/**
 * Decides which keys of a changed config file a running node applies. `node/reload.ts` then applies
 * them.
 */

import { isDeepStrictEqual } from 'node:util'
import { valueAt } from '../../base/properties.ts'
import type { NodeConfig } from './format.ts'

/**
 * The keys of the base that can change while a node runs. The code that uses one must read it each
 * time, and not keep a copy. The other keys identify the node, size its threads and buffers, or set
 * the timeouts on which leases rely.
 */
const RELOADABLE: readonly string[] = [
  'backup.directory',
  'backup.expected',
  'backup.intervalSeconds',
  'backup.keep',
  'backup.recipients',
  'backup.s3',
  'limits.minFreeBytes',
  'links.bootstrap',
  'log.level',
  'log.slowMs',
  'tls.cert',
  'tls.key',
]

/** A member ignores these keys, also after a restart. */
const IGNORED = ['cluster.nodes', 'join.ticket', 'join.ticketFile']

export interface ConfigChanges {
  readonly applied: readonly string[]
  readonly needRestart: readonly string[]
}

/**
 * Copies the reloadable keys of `next` into `running`, and returns the names of all keys that
 * differed.
 */
export function adoptChanges(running: NodeConfig, next: NodeConfig): ConfigChanges {
  const keys = new Set(running.format.leafPaths().map((path) => path.slice(0, 2).join('.')))
  const reloadable = [
    ...RELOADABLE,
    ...running.format.services.flatMap((each) => each.reloadable ?? []),
  ]
  const changes = { applied: [] as string[], needRestart: [] as string[] }
  for (const key of keys) {
    if (IGNORED.includes(key) || isDeepStrictEqual(valueAt(running, key), valueAt(next, key)))
      continue
    const [first = '', second] = key.split('.')
    // Adding or removing the section `tls` changes the kind of the listeners.
    const parent = second === undefined ? running : valueAt(next, first) && valueAt(running, first)
    const target = reloadable.includes(key) && parent
    if (target) Object.assign(target, { [second ?? first]: valueAt(next, key) })
    changes[target ? 'applied' : 'needRestart'].push(key)
  }
  return changes
}
