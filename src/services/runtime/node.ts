/**
 * The part of a node of runtime actors that is not an actor: its start, its backups and `inspect`.
 */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { InspectedActor } from '../../actors/runtime-actors/inspection.ts'
import { encodeData } from '../../actors/runtime-actors/plain-data.ts'
import type { Address } from '../../actors/runtime-actors/protocol.ts'
import { groupsOf } from '../../actors/runtime-actors/replicated/names.ts'
import type { Wire } from '../../actors/runtime-actors/wire.ts'
import { actorsSection } from '../../api/runtime-actors/backup-section.ts'
import { backupService } from '../../api/runtime-actors/backup-service.ts'
import type { ServiceHandlers } from '../../api/service.ts'
import type { Program } from '../../core/membership/program.ts'
import { NodeError } from '../../node/error.ts'
import type { NodeService } from '../../node/node-service.ts'
import type { NodeSpec } from '../../node/spec.ts'
import { declareActor } from '../../runtime/index.ts'
import { importWire } from './actors.ts'
import type { RuntimeConfig } from './config.ts'

/** The shard request that returns the encoded result of an actor's `inspect`. */
export const INSPECT_ACTOR = 'inspect-actor'

interface RuntimeSpec extends NodeSpec {
  readonly runtimeActors: Wire['actors']
}

export const programOf = ({ kinds }: Wire): Program =>
  kinds.map(({ definition }) => ({
    kind: definition.kind,
    isReplicated: definition.runtimeActor === 'replicated',
  }))

export const runtimeNode: NodeService<RuntimeSpec, ServiceHandlers, RuntimeConfig> = {
  handlers: (thread) => ({
    backup: actorsSection({ ...thread, actors: thread.spec.runtimeActors }),
    clientPort: backupService,
  }),

  onShardReady(_spec, ready) {
    ready.serve(INSPECT_ACTOR, (address) => {
      const { kind, key } = address as Address
      const actor = ready.shard.inspectActor(declareActor(kind, {}), key) as
        | InspectedActor
        | undefined
      return encodeData(actor?.readState(), `the result of inspect() of ${kind}`)
    })
  },

  async prepare({ config }) {
    const wire = await importWire(config.runtimeActors)
    const serviceGroups = groupsOf(wire.kinds.map(({ definition }) => definition))
    if (serviceGroups.length > 0) checkNotOfVersion05(config.data)
    return {
      program: programOf(wire),
      specOf: () => ({ runtimeActors: wire.actors, tree: { serviceGroups } }),
    }
  },
}

/**
 * Plasma 0.5 stored a replicated actor as the commands that it had run. Starting on such a
 * directory would show the actor as empty. The tables of plain actors have kept their format.
 */
function checkNotOfVersion05(data: string): void {
  const marker = join(data, 'CLUSTER')
  if (!existsSync(marker)) return
  throw new NodeError(
    `${data} was written by Plasma 0.5, whose replicated actors this release cannot read; ` +
      `save their state under 0.5, and then delete ${marker}; see "Upgrade from 0.5.0" in docs/reference/runtime-actors.md`,
  )
}
