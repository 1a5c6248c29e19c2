/** A host's environment without a region, and the records that its transactions produce. */

import assert from 'node:assert/strict'
import { nodeName } from '../../../src/base/ids.ts'
import { EffectRunner } from '../../../src/durable/actors/effects/effect-runner.ts'
import type { BlockedActors } from '../../../src/durable/actors/effects/reservations.ts'
import { ActiveActor } from '../../../src/durable/actors/host/active-actor.ts'
import {
  type EnvironmentOptions,
  HostEnvironment,
} from '../../../src/durable/actors/host/environment.ts'
import type { HostContext } from '../../../src/durable/actors/host/host-context.ts'
import { UserUsage } from '../../../src/durable/actors/host/user-usage.ts'
import { hostActor } from '../../../src/durable/actors/protocol.ts'
import { Batch } from '../../../src/durable/core/batch.ts'
import { DURABLE_LIMITS } from '../../../src/durable/core/limits.ts'
import { enqueue } from '../../../src/durable/core/outbox.ts'
import type { ActorRecord, Send } from '../../../src/durable/core/record.ts'
import type { ActorTransaction } from '../../../src/durable/core/transaction.ts'
import { Transactor } from '../../../src/durable/core/transactor.ts'
import { ScriptedContext } from '../../support/scripted-context.ts'
import { unused } from '../../support/unused.ts'
import { codeOf } from './one-handler.ts'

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
    hasClusterVersion: () => true,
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
