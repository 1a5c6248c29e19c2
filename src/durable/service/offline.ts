/**
 * The durable layer's part in a restore and in a forced recovery. After either, the cluster lacks
 * its latest writes, so it may repeat an effect, or begin one whose run had been cancelled. Both
 * can therefore start the cluster with all effects paused.
 */

import type { Bytes } from '../../base/bytes.ts'
import { NodeError } from '../../node/error.ts'
import type { OfflineService, Recoverer, Restorer } from '../../node/offline/service.ts'
import { RESTORER } from '../../node/restore/system-records.ts'
import type { CoprocessorRestore } from '../../services/flaredb/offline.ts'
import type { RowRules } from '../../services/flaredb/restored-regions.ts'
import { deploymentsRecord, RECORD_KEY } from '../api/deploy/store.ts'
import { countsRecord } from '../core/counts.ts'
import { NO_DEPLOYMENTS } from '../core/deployments.ts'
import { GcWatermarks } from '../core/gc-watermarks.ts'
import { parseRow } from '../core/keys.ts'
import { ACTORS_NAMESPACE_ID, splitKeyOf } from '../core/namespace.ts'
import type { Pause } from '../core/pauses.ts'
import { changePauses, NO_PAUSES } from '../core/pauses.ts'
import { numberRecord } from '../core/record.ts'
import { type KindWork, UnfinishedWork } from '../node/unfinished-work.ts'

export const durableOffline: OfflineService & CoprocessorRestore = {
  newClusterFlags: [['--pause-effects', 'begin no effect until plasma effect resume']],
  restorer: ({ flags }) => durableRestorer(flags?.pauseEffects === true, Date.now()),
  recoverer: ({ flags }) => durableRecoverer(flags?.pauseEffects === true),
  restoredRows: (namespace) => (namespace === ACTORS_NAMESPACE_ID ? actorRowRules() : undefined),
}

const PAUSE_ALL = { scope: 'all', name: '', isPaused: true } as const
const EFFECTS_WARNING =
  'Actors and workflows may repeat effects, such as payments, or begin those of runs that were cancelled.'
const PAUSED = 'The new cluster starts with its effects paused, until plasma effect resume --all.'
const NOT_PAUSED = 'They resume as soon as the cluster starts, unless you pass --pause-effects.'

export function durableRestorer(pausesEffects: boolean, nowMs: number): Restorer {
  const work = new UnfinishedWork(nowMs)
  let pauses: readonly Pause[] = []
  return {
    drops: (key) => key === RECORD_KEY,
    reads: new Map([[RECORD_KEY, deploymentsRecord.decode]]),
    add(record) {
      work.add(record)
      return []
    },
    finish(previous, bump) {
      const stored = previous.get(RECORD_KEY)
      const value = pausesEffects ? withAllPaused(stored, bump.nowMs) : stored
      pauses = pausesIn(value)
      return { rows: [{ key: RECORD_KEY, value }] }
    },
    report: () => ({
      fields: { repeated: work.all, pauses },
      text: describeWork(work.all, pauses),
    }),
  }
}

const durableRecoverer = (pausesEffects: boolean): Recoverer => ({
  reads: (key) => key === RECORD_KEY,
  async plan(_store, records) {
    const stored = records.get(RECORD_KEY)
    const isPaused = pausesEffects || pausesAll(pausesIn(stored))
    return {
      fields: { pausesEffects: isPaused },
      warnings: [`${EFFECTS_WARNING} ${isPaused ? PAUSED : NOT_PAUSED}`],
      finish: ({ nowMs }) =>
        pausesEffects ? [{ key: RECORD_KEY, value: withAllPaused(stored, nowMs) }] : [],
    }
  },
})

const recordOf = (stored: Bytes | undefined) =>
  stored ? deploymentsRecord.decode(stored) : NO_DEPLOYMENTS

const pausesIn = (stored: Bytes | undefined): readonly Pause[] => recordOf(stored).pauses?.all ?? []

const pausesAll = (pauses: readonly Pause[]): boolean => pauses.some(({ scope }) => scope === 'all')

/** Returns the record of deployments with a pause of all effects. Throws `NodeError`. */
function withAllPaused(stored: Bytes | undefined, atMs: number): Bytes {
  const record = recordOf(stored)
  const changed = changePauses(record.pauses ?? NO_PAUSES, PAUSE_ALL, { author: RESTORER, atMs })
  if (!changed.ok) throw new NodeError(changed.problem.text)
  return deploymentsRecord.encode({ ...record, pauses: changed.value })
}

function actorRowRules(): RowRules {
  /**
   * The highest floor of messages. Without it, an outbox in a stale range could deliver one again.
   */
  let messagesMs = 0
  return {
    restore(row) {
      const own = parseRow(row.key)
      if (own.type === 'gc-watermark')
        messagesMs = Math.max(messagesMs, numberRecord.decode(row.value))
      if (own.type === 'counts') return { ...row, value: unconfirmed(row.value) }
      // A host without a header rebuilds its region's indexes.
      return 'start' in own ? undefined : row
    },
    splitKeyOf,
    watermarks: () =>
      messagesMs > 0 ? new GcWatermarks().raise({ messagesMs }).watermarks : undefined,
  }
}

/** The new regions have other versions and bounds. */
const unconfirmed = (counts: Bytes): Bytes =>
  countsRecord.encode({ ...countsRecord.decode(counts), version: 0 })

function describeWork(work: readonly KindWork[], pauses: readonly Pause[]): string {
  const lines = work.map(({ kind, runs, effects, timers, messages }) => {
    const counts = Object.entries({
      'unfinished runs': runs,
      'effects in progress': effects,
      'due timers': timers,
      'unsent messages': messages,
    })
    return `  ${kind}: ${counts.flatMap(([name, count]) => (count > 0 ? `${name}: ${count}` : [])).join(', ')}\n`
  })
  const isPaused = pausesAll(pauses)
  const next = isPaused
    ? `${PAUSED}\n`
    : `${EFFECTS_WARNING} ${NOT_PAUSED} A second restore needs an empty data directory.\n`
  if (lines.length === 0) return isPaused ? next : ''
  return (
    `The following work continues from its state in the backup, so it repeats whatever it did after the backup:\n${lines.join('')}` +
    `Steps of workflows and effects in progress keep their idempotency keys. The later effects of other actors get new ones, unless they have a key.\n${next}`
  )
}
