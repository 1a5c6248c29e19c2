/**
 * `plasma node`: runs a node in this process until a signal, the parent's exit or a fatal error.
 */

import { loadParsedConfig } from '../node/config/load.ts'
import { isUnusedDirectory } from '../node/disk/data-directory.ts'
import { loadConfigFormat, type ServiceList, servicesOf } from '../node/service.ts'
import { type RunningNode, startNode } from '../node/start.ts'
import { versionOfPackage } from '../package/own-files.ts'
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
export async function runNodeCommand(
  services: ServiceList,
  options: NodeCommandOptions,
): Promise<void> {
  const load = () =>
    loadParsedConfig({ format, file: options.config, environment: process.env, sets: options.set })
  // On a terminal, SIGHUP means that the terminal has closed. Otherwise it asks for a reload, which
  // waits for the start.
  const reloads = !process.stdout.isTTY
  const started = Promise.withResolvers<RunningNode>()
  let isStopping = false
  if (reloads)
    process.on('SIGHUP', async () => {
      const running = await started.promise
      if (!isStopping) await running.reload(() => load().config)
    })
  const format = await loadConfigFormat(services)
  const parsed = load()
  const { data: path, cluster, node: name } = parsed.config
  // The parent was killed, so nothing waits for a graceful shutdown.
  onParentExit(() => process.exit(0))
  const node = await startNode(parsed.config, {
    ...options,
    services: servicesOf(services, parsed.config),
    rejoin:
      options.rejoin ||
      (options.rejoinIfEmpty === name &&
        isUnusedDirectory({ path, clusterName: cluster.name, node: name })),
    locate: (path) => parsed.merged.locate(path),
    variablesIn: (value) => parsed.merged.variablesIn(value),
    version: versionOfPackage(),
  })
  started.resolve(node)
  const shutdown = (force: boolean): void => {
    isStopping = true
    if (force) process.exit(130)
    node.stop().then(
      () => process.exit(0),
      (error: unknown) => {
        console.error(error)
        process.exit(70)
      },
    )
  }
  onShutdownSignal(shutdown, reloads ? () => {} : undefined)
}
