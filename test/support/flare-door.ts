/** A client API server over scripted regions, for tests of FlareDB's services, client and CLI. */

import type { Chainfire } from '../../src/api/chainfire/router/chainfire.ts'
import {
  type AsyncFlareRouter,
  createAsyncFlareRouter,
} from '../../src/api/flaredb/router/async-router.ts'
import type { ClientDoorParts } from '../../src/api/server.ts'
import { openDoorOver } from './running-door.ts'
import { NODES, ScriptedRegions } from './scripted-regions.ts'

export interface FlareDoor {
  readonly endpoint: string
  readonly cluster: ScriptedRegions
  close(): Promise<void>
}

/** The regions are split at the given keys. */
export const openFlareDoor = (...splitKeys: readonly string[]): Promise<FlareDoor> =>
  openFlareDoorWith({}, ...splitKeys)

export async function openFlareDoorWith(
  overrides: Partial<ClientDoorParts>,
  ...splitKeys: readonly string[]
): Promise<FlareDoor> {
  const cluster = new ScriptedRegions(...splitKeys).live()
  const options = { node: NODES[0] as never, timeoutMs: 5000 }
  const flare = createAsyncFlareRouter(cluster, options)
  // These tests do not use Chainfire.
  const server = await openDoorOver({} as Chainfire, { flare, ...overrides })
  return { endpoint: `127.0.0.1:${server.port}`, cluster, close: () => server.close() }
}

/** Accepts calls and never responds. */
export const openHangingDoor = (): Promise<Omit<FlareDoor, 'cluster'>> =>
  openDoorWithout({} as AsyncFlareRouter, () => true)

/** Responds to everything except writes. */
export function openMuteDoor(): Promise<Omit<FlareDoor, 'cluster'>> {
  const cluster = new ScriptedRegions().live()
  const flare = createAsyncFlareRouter(cluster, { node: NODES[0] as never, timeoutMs: 5000 })
  return openDoorWithout(flare, (name) => name === 'write' || name === 'batch')
}

async function openDoorWithout(
  target: AsyncFlareRouter,
  hangs: (name: string | symbol) => boolean,
): Promise<Omit<FlareDoor, 'cluster'>> {
  const never = () => new Promise<never>(() => {})
  const flare: AsyncFlareRouter = new Proxy(target, {
    get: (_, name) => {
      if (name === 'within') return () => flare
      return hangs(name)
        ? never
        : (target[name as keyof AsyncFlareRouter] as () => unknown).bind(target)
    },
  })
  const server = await openDoorOver({} as Chainfire, { flare })
  return { endpoint: `127.0.0.1:${server.port}`, close: () => server.close() }
}
