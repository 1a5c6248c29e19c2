/** A host's environment without a region, and the records that its transactions produce. */

import assert from 'node:assert/strict'
import { EffectRunner } from '../../src/actors/durable/effects/effect-runner.ts'
import type { BlockedActors } from '../../src/actors/durable/effects/reservations.ts'
import { ActiveActor } from '../../src/actors/durable/host/active-actor.ts'
import {
  type EnvironmentOptions,
  HostEnvironment,
} from '../../src/actors/durable/host/environment.ts'
import type { HostContext } from '../../src/actors/durable/host/host-context.ts'
import { UserUsage } from '../../src/actors/durable/host/user-usage.ts'
import { hostActor } from '../../src/actors/durable/protocol.ts'
import { nodeName } from '../../src/base/ids.ts'
import { Batch } from '../../src/core/durable/batch.ts'
import { DURABLE_LIMITS } from '../../src/core/durable/limits.ts'
import { enqueue } from '../../src/core/durable/outbox.ts'
import type { ActorRecord, Send } from '../../src/core/durable/record.ts'
import type { ActorTransaction } from '../../src/core/durable/transaction.ts'
import { Transactor } from '../../src/core/durable/transactor.ts'
import { codeOf } from './one-handler.ts'
import { ScriptedContext } from './scripted-context.ts'
import { unused } from './unused.ts'

export function environmentOf(
  context: HostContext,
  { limits = DURABLE_LIMITS, ...options }: Partial<EnvironmentOptions> = {},
  addToBacklog: BlockedActors['add'] = unused,
): HostEnvironment {
  const all = {
    code: codeOf(),
    limits,
    usage: new UserUsage(context, limits),
    effects:
      options.effects ?? new EffectRunner(context, limits, undefined, () => ({ send: unused })),
    scheduler: { fits: () => true, countHandler() {} },
    codeAgeMs: () => 0,
    ...options,
  }
  return new HostEnvironment(context, all, { add: addToBacklog, lacksWorker: () => false })
}

/** Returns the record after a transaction at this time. The rows that it writes are dropped. */
export function recordAfter(
  record: ActorRecord,
  nowMs: number,
  change: (tx: ActorTransaction) => void,
): ActorRecord {
  const context = new ScriptedContext(hostActor.ref(nodeName('n1'), '1'))
  context.wallMs = nowMs
  const work = { actor: new ActiveActor('k/a'), rerun: undefined }
  work.actor.record = record
  assert.ok(
    !Transactor.run(environmentOf(context), work, new Batch(''), (actor) => actor.transact(change)),
  )
  return work.actor.record
}

export const enqueued = (record: ActorRecord, sends: readonly Send[], nowMs: number): ActorRecord =>
  recordAfter(record, nowMs, (tx) => enqueue(tx, sends))
