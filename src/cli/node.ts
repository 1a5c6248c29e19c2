/**
 * `plasma node`: runs a node in this process until a signal, the parent's exit or a fatal error.
 */

import { flushCompileCache } from 'node:module'
import { loadParsedConfig } from '../node/config/load.ts'
import { versionOfPackage } from '../node/config/own-files.ts'
import type { NodeConfig } from '../node/config/schema.ts'
import { inspectDataDirectory } from '../node/disk/data-directory.ts'
import { startNode } from '../node/start.ts'
import { onParentExit, onShutdownSignal } from './shutdown.ts'

export interface NodeCommandOptions {
  readonly config: string
  readonly set: readonly string[]
  readonly rejoin: boolean
  /** The name of a node. Unlike `rejoin`, it may stay in a command line that all nodes share. */
  readonly rejoinIfEmpty: string | undefined
  readonly updateSettings: boolean
}

/** Resolves once the node is running. The signal handlers exit the process. */
export async function runNodeCommand(options: NodeCommandOptions): Promise<void> {
  const parsed = loadParsedConfig({
    file: options.config,
    environment: process.env,
    sets: options.set,
  })
  // The parent was killed, so nothing waits for a graceful shutdown.
  onParentExit(() => process.exit(0))
  // Node writes the cache only on a clean exit, so a restart after a crash would compile again.
  flushCompileCache()
  const node = await startNode(parsed.config, {
    ...options,
    rejoin:
      options.rejoin || (options.rejoinIfEmpty === parsed.config.node && isEmpty(parsed.config)),
    locate: (path) => parsed.merged.locate(path),
    variablesIn: (value) => parsed.merged.variablesIn(value),
    version: versionOfPackage(),
  })
  const shutdown = (force: boolean): void => {
    if (force) process.exit(130)
    node.stop().then(
      () => process.exit(0),
      (error: unknown) => {
        console.error(error)
        process.exit(70)
      },
    )
  }
  // On a terminal, SIGHUP means that the terminal closed. Otherwise it reloads the certificates.
  onShutdownSignal(shutdown, process.stdout.isTTY ? undefined : node.reloadCertificates)
}

/** A start that the cluster has refused leaves only an identity. */
function isEmpty({ data, cluster, node }: NodeConfig): boolean {
  const identity = inspectDataDirectory({ path: data, clusterName: cluster.name, node })?.identity
  return identity?.cluster === undefined && identity?.restore === undefined
}
