/** Checks the results of Lock, Campaign and Observe against the stored history of their keys. */

import type { KeyValue } from '../../../src/core/chainfire/kv/types.ts'
import { keyText, type Timeline } from '../../engine/checkers/timeline.ts'
import type { Violation } from '../../engine/report.ts'

/** One call of Lock or Campaign. Each has its own lease, and so its own key. */
export interface Attempt {
  readonly name: string
  readonly key: string
  returnUs?: number
  /** `token` is what a client would fence with: Lock's header revision, or Campaign's `rev`. */
  result?: { readonly token: number; readonly created: number } | 'key-gone' | 'canceled' | 'failed'
  /** Whether one of its writes had no definite result. */
  hasFailedWrite: boolean
  /** The latest revision that the cluster had shown to the call. */
  seenRevision: number
  /** The revisions that were written by an abandoned call with the same lease. */
  readonly abandonedWrites: number[]
}

/** What one Observe call reported. */
export interface Observation {
  readonly name: string
  readonly leaders: { readonly kv: KeyValue; readonly revision: number; readonly atUs: number }[]
}

function oldestKey(timeline: Timeline, name: string, revision: number): KeyValue | undefined {
  const keys = timeline.range(`${name}/`, `${name}0`, revision)
  return keys.sort((a, b) => a.createRevision - b.createRevision)[0]
}

/** The revisions at which a key was created, became the oldest, and was deleted. */
interface Life {
  readonly key: string
  created: number
  first: number
  deleted: number
}

const NEVER = Number.POSITIVE_INFINITY

/** In the order of creation. */
function livesOf(timeline: Timeline, name: string): Life[] {
  const lives: Life[] = []
  const alive = new Map<string, Life>()
  for (let revision = 2; revision <= timeline.last; revision++) {
    for (const { type, kv } of timeline.eventsAt(revision)) {
      const key = keyText(kv.key)
      if (!key.startsWith(`${name}/`)) continue
      const life = alive.get(key) ?? { key, created: revision, first: NEVER, deleted: NEVER }
      if (!alive.has(key)) lives.push(life)
      alive.set(key, life)
      if (type !== 'delete') continue
      life.deleted = revision
      alive.delete(key)
    }
    const [oldest] = alive.values()
    if (oldest) oldest.first = Math.min(oldest.first, revision)
  }
  return lives
}

/** The life with which the call has won, or else its first. */
const lifeOf = (lives: readonly Life[], { key, result }: Attempt): Life | undefined =>
  lives.find(
    (life) => life.key === key && (typeof result !== 'object' || life.created === result.created),
  )

export function checkLocks(attempts: readonly Attempt[], timeline: Timeline): Violation[] {
  return [...Map.groupBy(attempts, ({ name }) => name)].flatMap(([name, ofName]) => {
    const lives = livesOf(timeline, name)
    const violations = ofName.flatMap((each) => checkAttempt(each, lifeOf(lives, each)))
    return violations.length > 0 ? violations : checkFencing(ofName, lives)
  })
}

function checkAttempt(attempt: Attempt, life: Life | undefined): Violation[] {
  const { key, result, returnUs = 0, hasFailedWrite } = attempt
  const report = (invariant: string, text: string): Violation[] => [
    { invariant: `lock.${invariant}`, message: `${key} ${text}`, atUs: returnUs },
  ]
  const hasHappened = (revision = NEVER): boolean => revision <= attempt.seenRevision
  if (result === 'key-gone' && !hasHappened(life?.deleted))
    return report('keeps-waiting', 'was reported as gone, but still existed')
  if (result === 'failed' && !hasFailedWrite)
    return report('keeps-waiting', 'failed although all its writes succeeded')
  if (result === 'canceled' && !hasFailedWrite && life && !hasHappened(life.deleted))
    return report('withdrawn', 'is still in the queue after its call was canceled')
  // The order of the keys is the order of arrival, so this is FIFO order too.
  if (typeof result === 'object' && !hasHappened(life?.first))
    return report('exclusive', 'won, but had never been the oldest key')
  if (typeof result === 'object' && attempt.abandonedWrites.includes(life?.deleted ?? NEVER))
    return report('kept', 'won, but was deleted by an abandoned call')
  return []
}

/** A resource that rejects tokens below the highest one so far must reject every former holder. */
function checkFencing(attempts: readonly Attempt[], lives: readonly Life[]): Violation[] {
  const winners = attempts
    .flatMap((attempt) => {
      const { result, returnUs = 0 } = attempt
      if (typeof result !== 'object') return []
      return { returnUs, ...result, ...(lifeOf(lives, attempt) as Life) }
    })
    .sort((a, b) => a.first - b.first)
  return winners.flatMap(({ key, token, returnUs, deleted }, i) => {
    if (token > (winners[i - 1]?.token ?? 0) && token < deleted) return []
    const message = `${key} has the token ${token}, which does not exceed its predecessor's or outlives its key`
    return { invariant: 'lock.fencing', message, atUs: returnUs }
  })
}

export function checkObservation({ name, leaders }: Observation, timeline: Timeline): Violation[] {
  return leaders.flatMap(({ kv, revision, atUs }, i) => {
    const leader = oldestKey(timeline, name, revision)
    const isLeader =
      leader?.modRevision === kv.modRevision &&
      keyText(leader.key) === keyText(kv.key) &&
      keyText(leader.value) === keyText(kv.value)
    const before = leaders[i - 1]
    const isNew =
      !before || (before.revision < revision && before.kv.modRevision !== kv.modRevision)
    if (isLeader && isNew) return []
    const problem = isLeader ? 'repeats or precedes an earlier report' : 'was not the leader'
    const message = `${keyText(kv.key)}=${keyText(kv.value)} at revision ${revision} ${problem}`
    return { invariant: 'election.observed', message, atUs }
  })
}
