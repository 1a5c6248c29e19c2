/** Writes the config files of a cluster on loopback to a new temporary directory. */

import { randomInt } from 'node:crypto'
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { App } from '../node/config/apps.ts'
import type { NodeConfig } from '../node/config/schema.ts'
import { NodeError } from '../node/error.ts'
import { initCluster } from './init/command.ts'
import { areFree, type NodePorts, portsOf } from './ports.ts'

/** Keeps this port and those that `init` derives from it below the ephemeral range. */
const FIRST_PORT = { min: 3_000, max: 9_000 }
const MAX_PORT_ATTEMPTS = 20
export const TEMP_HOST = '127.0.0.1'

interface TempOptions {
  readonly name: string
  /** They are named n1, n2 and so on. */
  readonly nodes: number
  /** The number of further nodes that get ports, but no config file. */
  readonly spare?: number
  readonly access: NodeConfig['access']
  readonly apps?: readonly App[]
}

/** The ports are free at the time of the call. The caller removes the directory. Throws `NodeError`. */
export async function createTempConfigs({
  name,
  nodes,
  spare = 0,
  access,
  apps = [],
}: TempOptions): Promise<{
  readonly directory: string
  readonly ports: readonly NodePorts[]
}> {
  for (let attempt = 0; attempt < MAX_PORT_ATTEMPTS; attempt++) {
    const first = randomInt(FIRST_PORT.min, FIRST_PORT.max)
    const ports = Array.from({ length: nodes + spare }, (_, i) => portsOf(first, i))
    if (!(await Promise.all(ports.map(areFree))).every(Boolean)) continue
    const directory = mkdtempSync(join(tmpdir(), `plasma-${name}-`))
    const names = Array.from({ length: nodes }, (_, i) => `n${i + 1}`).join()
    await initCluster(directory, {
      nodes: names,
      name,
      access,
      apps: apps.join(),
      host: TEMP_HOST,
      port: String(first),
    })
    return { directory, ports }
  }
  throw new NodeError(`cannot find free ports for ${nodes + spare} nodes`)
}
