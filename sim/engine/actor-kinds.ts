/** The kinds of actors that schedules can name, taken from the definitions that a node runs. */

import { FLARE_OPTIONS } from '../../src/actors/flaredb/options.ts'
import { GROUP_LIMITS } from '../../src/actors/options.ts'
import { defineActors } from '../../src/actors/tree.ts'
import { nodeName } from '../../src/base/ids.ts'
import { auditOptions } from './world/service-options.ts'

/** The kinds of a node with all services. */
export function actorKinds(): string[] {
  const node = nodeName('n1')
  const identity = { node, initialMembers: [node], incarnation: '', publicKey: '', rejoin: false }
  const services = { groups: [], flare: FLARE_OPTIONS, audit: auditOptions(node) }
  const unused = (): never => {
    throw new Error('these actors never start')
  }
  const deps = {
    disk: unused,
    roster: unused,
    confirmedRoster: unused,
    saveRoster: unused,
    versions: unused,
    raiseDiskVersion: unused,
  }
  const options = { ...identity, ...services, workers: 0, userThreads: 0, limits: GROUP_LIMITS }
  return defineActors(options, deps).map(({ kind }) => kind)
}
