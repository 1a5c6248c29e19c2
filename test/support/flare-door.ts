/** A client port over scripted regions: what FlareDB's services, client and commands are tested with. */

import type { Chainfire } from '../../src/api/chainfire/router/chainfire.ts'
import type { ClientDoorParts } from '../../src/api/client-door.ts'
import { flareFace } from '../../src/api/flaredb/router/face.ts'
import type { Flare } from '../../src/api/flaredb/router/flare.ts'
import { Outside } from '../../src/runtime/outside.ts'
import { openDoorOver } from './running-door.ts'
import { NODES, ScriptedRegions } from './scripted-regions.ts'

export interface FlareDoor {
  readonly endpoint: string
  readonly cluster: ScriptedRegions
  close(): Promise<void>
}

/** Regions cut at these keys. */
export const openFlareDoor = (...cuts: readonly string[]): Promise<FlareDoor> =>
  openFlareDoorWith({}, ...cuts)

export async function openFlareDoorWith(
  more: Partial<ClientDoorParts>,
  ...cuts: readonly string[]
): Promise<FlareDoor> {
  const cluster = new ScriptedRegions(...cuts).live()
  const options = { node: NODES[0] as never, timeoutMs: 5000 }
  const flare = flareFace(new Outside(cluster), options)
  // Nobody asks for Chainfire here.
  const door = await openDoorOver({} as Chainfire, { flare, ...more })
  return { endpoint: `127.0.0.1:${door.port}`, cluster, close: () => door.close() }
}

/** Takes connections and calls, and answers none. */
export const openHangingDoor = (): Promise<Omit<FlareDoor, 'cluster'>> =>
  openDoorWithout({} as Flare, () => true)

/** Answers everything but writes. */
export function openMuteDoor(): Promise<Omit<FlareDoor, 'cluster'>> {
  const cluster = new ScriptedRegions().live()
  const flare = flareFace(new Outside(cluster), { node: NODES[0] as never, timeoutMs: 5000 })
  return openDoorWithout(flare, (name) => name === 'write' || name === 'batch')
}

async function openDoorWithout(
  whole: Flare,
  hangs: (name: string | symbol) => boolean,
): Promise<Omit<FlareDoor, 'cluster'>> {
  const never = () => new Promise<never>(() => {})
  const flare: Flare = new Proxy(whole, {
    get: (_, name) => {
      if (name === 'within') return () => flare
      return hangs(name) ? never : (whole[name as keyof Flare] as () => unknown).bind(whole)
    },
  })
  const door = await openDoorOver({} as Chainfire, { flare })
  return { endpoint: `127.0.0.1:${door.port}`, close: () => door.close() }
}
