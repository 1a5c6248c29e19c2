/**
 * Applies a changed config file to a running node. Each thread has its own copy of the `NodeSpec`,
 * and its components read their settings from that copy. So the main thread derives the new
 * settings, and every thread writes them into its copy.
 */

import { crc32 } from 'node:zlib'
import { groupActor } from '../actors/chainfire/group/protocol.ts'
import type { Log, Meter } from '../base/ports.ts'
import type { SwarmLinks } from '../net/swarm/swarm-links.ts'
import type { NodeShards } from '../runtime/threads/node-shards.ts'
import { type CertificateWatcher, readTlsIdentity } from './certificates.ts'
import { tuningSettings } from './cluster/settings.ts'
import type { NodeConfig } from './config/format.ts'
import { adoptChanges } from './config/reload.ts'
import { configuredSpec } from './configured-spec.ts'
import type { RunningService } from './node-service.ts'
import type { NodeSpec } from './spec.ts'
import { setLogLevel } from './telemetry/logger.ts'
import { SETTINGS } from './thread.ts'

export interface ReloadDeps {
  /** The config with which the node runs. It is updated in place. */
  readonly config: NodeConfig
  readonly spec: NodeSpec
  readonly shards: NodeShards
  readonly links: SwarmLinks
  readonly services: readonly RunningService[]
  readonly certificates: CertificateWatcher | undefined
  readonly log: Log
  readonly meter: Meter
  restartBackups(): void
}

/**
 * Nodes compare their settings only when they link. With this gauge, an alert also notices a reload
 * that has missed some nodes.
 */
export const reportSettings = (config: NodeConfig, meter: Meter): void =>
  meter.gauge('plasma_shared_settings_checksum', crc32(tuningSettings(config).join()))

/** Logs the outcome. If `load` throws, nothing changes. */
export async function reloadConfig(deps: ReloadDeps, load: () => NodeConfig): Promise<void> {
  const { config, spec, shards, links, services, certificates, log } = deps
  const next = loadOrReport(load, log)
  const changes = next && adoptChanges(config, next)
  // The certificates are files of their own, which the node also reads every few seconds without
  // being asked.
  certificates?.reload()
  if (changes === undefined) return

  const { applied, needRestart } = changes
  if (applied.includes('links.bootstrap')) links.setBootstrap(config.links.bootstrap)
  if (applied.some((key) => key.startsWith('backup.'))) deps.restartBackups()
  await shards.announce(SETTINGS, configuredSpec(config))
  for (const service of services) service.onReload?.()
  reportSettings(config, deps.meter)
  for (const group of spec.tree.groups)
    shards.external.send(groupActor.ref(spec.tree.node, group), { kind: 'limits-changed' })

  // An operator who has asked for a reload gets its outcome at any log level.
  setLogLevel(log, 'info')
  log[needRestart.length > 0 ? 'warn' : 'info']({ applied, needRestart }, 'config reloaded')
  setLogLevel(log, config.log.level)
}

function loadOrReport(load: () => NodeConfig, log: Log): NodeConfig | undefined {
  try {
    const next = load()
    if (next.tls !== undefined) readTlsIdentity(next.tls)
    return next
  } catch (error) {
    log.error(
      { reason: (error as Error).message },
      'the config is invalid, so nothing was reloaded',
    )
    return undefined
  }
}
