/**
 * Checks a history of changes and access decisions against the model. Every commit replaces the
 * state that it read, so the states that changes have read form the entire stored history, except
 * perhaps for its last state.
 */

import type { AuthChange } from '../../../src/core/chainfire/auth/changes.ts'
import type { AuthState } from '../../../src/core/chainfire/auth/state.ts'
import { shownBy, type Violation } from '../../engine/report.ts'
import type { CallId } from '../../engine/violation.ts'
import { apply, decide, type Facts, factsOf, isEnabled, type Login, type Request } from './model.ts'

interface Call extends CallId {
  returnUs?: number
  /** `allowed`, or etcd's error. Absent if the call did not return, or was unavailable. */
  result?: string
}

export interface ChangeCall extends Call {
  readonly change: AuthChange
  /** The state that each attempt to commit has read. */
  readonly reads: { readonly state: AuthState; readonly atUs: number }[]
  /** For `enable`: at least Chainfire's revision when it returned. */
  revision?: number | undefined
}

export interface AccessCall extends Call {
  readonly login: Login | undefined
  readonly request: Request
  /** When the called node was first seen as a member. */
  readonly joinedUs: number
  /** For a read: the revision that it saw. */
  revision?: number | undefined
}

interface Version {
  readonly facts: Facts
  /** The states that calls may have replaced this one with, and the earliest time of each. */
  readonly successors: { readonly facts: Facts; readonly atUs: number }[]
}

/** Grows with every commit. */
const orderOf = ({ revision, epoch }: AuthState): number => revision + epoch

const same = (a: Facts, b: Facts): boolean => a.join('\n') === b.join('\n')

export function checkAuthHistory(
  changes: readonly ChangeCall[],
  accesses: readonly AccessCall[],
): Violation[] {
  const violations: Violation[] = []
  const report = (invariant: string, message: string, call?: Call) =>
    violations.push({ invariant: `etcd-auth.${invariant}`, message, ...shownBy(call) })
  const byOrder = versionsOf(changes, (call) => report('history', 'the history has forked', call))
  const orders = [...byOrder.keys()].sort((a, b) => a - b)
  const versions = orders.map((order) => byOrder.get(order) as Version)
  for (const [i, { facts }] of versions.entries()) {
    if (i > 0 && !versions[i - 1]?.successors.some((each) => same(each.facts, facts)))
      report('history', `no change explains the state ${JSON.stringify(facts)}`)
  }
  /** From `atUs` on, no decision may use a version before `index`. */
  const barriers: { readonly atUs: number; readonly index: number; readonly by: ChangeCall }[] = []
  for (const call of changes) {
    const { state } = call.reads.at(-1) ?? {}
    if (call.result === undefined || state === undefined) continue
    const before = orders.indexOf(orderOf(state))
    const after = resultIndexOf(call, versions, before)
    if (after === undefined)
      report('change', `${JSON.stringify(call.change)} returned "${call.result}"`, call)
    else if (state.mode === 'enabled' || changesMode(call))
      barriers.push({ atUs: call.returnUs as number, index: after, by: call })
  }
  for (const call of accesses) {
    if (call.result === undefined) continue
    const passed = barriers.filter(({ atUs }) => atUs < call.invokeUs)
    const statesAfter = (some: typeof barriers): Facts[] =>
      statesBetween(
        versions,
        Math.max(0, ...some.map(({ index }) => index)),
        call.returnUs as number,
      )
    // Only `enable` ends anonymous access, and a node that missed it may still show the earlier data.
    const closing = passed.filter(
      ({ by }) => by.change.op === 'enable' && !showsEarlierData(call, by),
    )
    const open = statesAfter(closing).filter((facts) => !isEnabled(facts))
    const possible = [...statesAfter(passed), ...open]
    const expected = new Set(possible.map((facts) => decide(facts, call.login, call.request)))
    if (expected.has(call.result)) continue
    const what = `${JSON.stringify(call.request)} by ${call.login?.user ?? 'no user'}`
    report('decision', `${what} got "${call.result}", not "${[...expected].join('" or "')}"`, call)
  }
  return violations
}

/** A node can only have missed an `enable` that returned after the node had joined. */
const showsEarlierData = (read: AccessCall, enable: ChangeCall): boolean =>
  read.joinedUs < (enable.returnUs ?? Number.POSITIVE_INFINITY) &&
  read.revision !== undefined &&
  read.revision <= (enable.revision ?? Number.POSITIVE_INFINITY)

const changesMode = ({ change, result }: ChangeCall): boolean =>
  result === 'allowed' && (change.op === 'enable' || change.op === 'disable')

function versionsOf(changes: readonly ChangeCall[], onFork: (call: Call) => void) {
  const initial: AuthState = { mode: 'disabled', epoch: 0, revision: 1, users: [], roles: [] }
  const versions = new Map<number, Version>([
    [orderOf(initial), { facts: factsOf(initial), successors: [] }],
  ])
  for (const call of changes) {
    for (const { state, atUs } of call.reads) {
      const facts = factsOf(state)
      const version = versions.get(orderOf(state)) ?? { facts, successors: [] }
      versions.set(orderOf(state), version)
      if (!same(version.facts, facts)) onFork(call)
      const next = apply(facts, call.change)
      if (typeof next !== 'string') version.successors.push({ facts: next, atUs })
    }
  }
  return versions
}

/** The version in which the call's result holds, or undefined if the model has another result. */
function resultIndexOf(
  { change, result }: ChangeCall,
  versions: readonly Version[],
  before: number,
): number | undefined {
  const { facts } = versions[before] as Version
  const expected = apply(facts, change)
  if (typeof expected === 'string') return expected === result ? before : undefined
  if (result !== 'allowed') return undefined
  if (same(expected, facts)) return before
  return same(versions[before + 1]?.facts ?? expected, expected) ? before + 1 : undefined
}

/** The states from version `first` on that may have been committed by `untilUs`. */
function statesBetween(versions: readonly Version[], first: number, untilUs: number): Facts[] {
  const states = first === 0 ? [(versions[0] as Version).facts] : []
  for (let i = Math.max(0, first - 1); i < versions.length; i++) {
    const next = versions[i + 1]?.facts
    const early = (versions[i] as Version).successors.filter(
      ({ facts, atUs }) => atUs <= untilUs && same(facts, next ?? facts),
    )
    if (early.length === 0) break
    states.push(...early.map(({ facts }) => facts))
  }
  return states
}
