/**
 * Checks change feed streams against the committed versions. A stream must deliver every change up
 * to its resolved timestamp exactly once, in order per key, and nothing at or below an earlier
 * resolved timestamp.
 */

import type { VersionObserver } from '../../engine/checkers/regions/version-observer.ts'
import type { Violation } from '../../engine/report.ts'
import type { ReceivedChange, StreamRecord } from '../workload/feed-subscriber.ts'

export function checkFeed(
  streams: readonly StreamRecord[],
  versions: VersionObserver,
): Violation[] {
  return streams
    .filter(({ since }) => since > 0n)
    .flatMap((stream) =>
      [...wrongChanges(stream, versions), ...missedChanges(stream, versions)].slice(0, 1),
    )
    .map((message) => ({ invariant: 'flare.feed', message }))
}

function* wrongChanges(
  { subscriber, changes, previous }: StreamRecord,
  versions: VersionObserver,
): Generator<string> {
  const last = new Map<string, bigint>()
  for (const change of changes) {
    const { key, version, after } = change
    const name = `${subscriber} received ${key} at ${version}`
    const written = versions.historyOf(key).find(({ commitTs }) => commitTs === version)
    if (written === undefined || written.value !== change.value) {
      yield `${name} with value ${change.value}, expected ${written?.value}`
    }
    if (version <= after) yield `${name} after ${after} had been resolved`
    if (version <= (last.get(key) ?? 0n)) yield `${name} after ${last.get(key)}`
    if (previous && !isPrevious(change, versions)) {
      yield `${name} with the wrong previous value ${change.previous?.value} at ${change.previous?.version}`
    }
    last.set(key, version)
  }
}

function isPrevious(
  { key, version, previous }: ReceivedChange,
  versions: VersionObserver,
): boolean {
  const before = versions.at(key, version - 1n)
  if (before?.value === undefined) return previous === undefined
  return previous?.version === before.commitTs && previous.value === before.value
}

function* missedChanges(
  { subscriber, since, resolved, changes }: StreamRecord,
  versions: VersionObserver,
): Generator<string> {
  const known = new Set(changes.map(({ key, version }) => `${version} ${key}`))
  for (const key of versions.keys()) {
    for (const { commitTs } of versions.historyOf(key)) {
      if (commitTs <= since || commitTs > resolved || known.has(`${commitTs} ${key}`)) continue
      yield `${subscriber} missed ${key} at ${commitTs}, between ${since} and ${resolved}`
    }
  }
}
