/**
 * What listeners were told, beside what the disks know: every change between where a stream began and what it resolved, none
 * that did not happen, none at or below what had been resolved, each key's in their order and once.
 */

import type { Stretch, ToldChange } from '../workload/feed-subscriber.ts'
import type { Finding } from '../../engine/checkers/violation.ts'
import type { Truth } from './version-observer.ts'

export function checkFeed(stretches: readonly Stretch[], truth: Truth): Finding[] {
  return stretches
    .filter(({ since }) => since > 0n)
    .flatMap((stretch) => [...wrong(stretch, truth), ...missing(stretch, truth)].slice(0, 1))
    .map((sentence) => ({ promise: 'flare.feed', sentence }))
}

function* wrong({ listener, told, previous }: Stretch, truth: Truth): Generator<string> {
  const last = new Map<string, bigint>()
  for (const change of told) {
    const { key, version, after } = change
    const name = `${listener} was told of ${key} at ${version}`
    const written = truth.of(key).find(({ commit }) => commit === version)
    if (written === undefined || written.value !== change.value) {
      yield `${name} as ${change.value}, and it was ${written?.value}`
    }
    if (version <= after) yield `${name} after ${after} had been resolved`
    if (version <= (last.get(key) ?? 0n)) yield `${name} after ${last.get(key)}`
    if (previous && !isPrevious(change, truth)) {
      yield `${name} with ${change.previous?.value} of ${change.previous?.version} as what was before`
    }
    last.set(key, version)
  }
}

function isPrevious({ key, version, previous }: ToldChange, truth: Truth): boolean {
  const before = truth.at(key, version - 1n)
  if (before?.value === undefined) return previous === undefined
  return previous?.version === before.commit && previous.value === before.value
}

function* missing({ listener, since, resolved, told }: Stretch, truth: Truth): Generator<string> {
  const known = new Set(told.map(({ key, version }) => `${version} ${key}`))
  for (const key of truth.keys()) {
    for (const { commit } of truth.of(key)) {
      if (commit <= since || commit > resolved || known.has(`${commit} ${key}`)) continue
      yield `${listener} was never told of ${key} at ${commit}, between ${since} and ${resolved}`
    }
  }
}
