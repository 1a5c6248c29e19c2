/**
 * Group configurations: their encoding, their history in a log, and changes to them. A peer uses
 * the latest configuration in its log, whether or not it is committed (4.1).
 */

import { assert, must } from '../../base/assert.ts'
import { type Bytes, getUint64, putUint64 } from '../../base/bytes.ts'
import { type PeerId, peerId } from '../../base/ids.ts'
import type { ChangeRejection, Configuration, MembershipChange, MembershipStep } from './types.ts'

export const EMPTY_CONFIGURATION: Configuration = {
  voters: [],
  outgoing: [],
  learners: [],
  autoLeave: false,
}

export const votersOnly = (voters: readonly PeerId[]): Configuration => ({
  ...EMPTY_CONFIGURATION,
  voters: ascending(voters),
})

const ascending = (peers: Iterable<PeerId>): PeerId[] => [...peers].sort((a, b) => a - b)

export const isJoint = (c: Configuration): boolean => c.outgoing.length > 0

export const isVoter = (c: Configuration, peer: PeerId): boolean =>
  c.voters.includes(peer) || c.outgoing.includes(peer)

export const isMember = (c: Configuration, peer: PeerId): boolean =>
  isVoter(c, peer) || c.learners.includes(peer)

/** All voters and learners, ascending and without duplicates. */
export const membersOf = (c: Configuration): PeerId[] =>
  ascending(new Set([...c.voters, ...c.outgoing, ...c.learners]))

const equalConfigurations = (a: Configuration, b: Configuration): boolean =>
  a.autoLeave === b.autoLeave &&
  equalPeers(a.voters, b.voters) &&
  equalPeers(a.outgoing, b.outgoing) &&
  equalPeers(a.learners, b.learners)

const equalPeers = (a: readonly PeerId[], b: readonly PeerId[]): boolean =>
  a.length === b.length && a.every((peer, i) => peer === b[i])

const LAYOUT_VERSION = 1

/**
 * Layout: version, auto-leave, then three lists of a 16-bit count and 64-bit IDs, all big-endian.
 */
export function encodeConfiguration(configuration: Configuration): Bytes {
  const lists = [configuration.voters, configuration.outgoing, configuration.learners]
  const bytes = new Uint8Array(2 + lists.reduce((size, list) => size + 2 + 8 * list.length, 0))
  bytes[0] = LAYOUT_VERSION
  bytes[1] = configuration.autoLeave ? 1 : 0
  let offset = 2
  for (const list of lists) {
    assert(list.length <= 0xffff, 'a configuration has at most 65535 peers in a list')
    bytes[offset] = list.length >> 8
    bytes[offset + 1] = list.length & 0xff
    offset += 2
    for (const peer of list) {
      putUint64(bytes, offset, peer)
      offset += 8
    }
  }
  return bytes
}

/** Invalid input fails an assertion, because log records are checksummed. */
export function decodeConfiguration(bytes: Bytes): Configuration {
  assert(bytes[0] === LAYOUT_VERSION, 'a configuration entry has an unknown layout')
  let offset = 2
  const list = (): PeerId[] => {
    assert(offset + 2 <= bytes.length, 'a configuration entry is truncated')
    const count = ((bytes[offset] as number) << 8) | (bytes[offset + 1] as number)
    offset += 2
    assert(offset + 8 * count <= bytes.length, 'a configuration entry is truncated')
    const peers: PeerId[] = []
    for (let i = 0; i < count; i++, offset += 8) peers.push(peerId(getUint64(bytes, offset)))
    return peers
  }
  const voters = list()
  const outgoing = list()
  const learners = list()
  assert(offset === bytes.length, 'a configuration entry has trailing bytes')
  return { voters, outgoing, learners, autoLeave: bytes[1] === 1 }
}

interface IndexedConfiguration {
  readonly index: number
  readonly configuration: Configuration
}

/**
 * The configurations in a log, by ascending index. The first is the one in effect at the log base.
 */
export class ConfigurationHistory {
  #history: IndexedConfiguration[]

  constructor(base: IndexedConfiguration) {
    this.#history = [base]
  }

  get current(): IndexedConfiguration {
    return must(this.#history.at(-1), 'a log always has a configuration')
  }

  /** For invariant checks. */
  get all(): readonly IndexedConfiguration[] {
    return this.#history
  }

  /** The configuration in effect at `index`, which must not be below the log base. */
  at(index: number): Configuration {
    const found = this.#history.findLast((candidate) => candidate.index <= index)
    return must(found, `no configuration is known at index ${index}`).configuration
  }

  append(index: number, configuration: Configuration): void {
    assert(index > this.current.index, 'configurations are appended in order')
    this.#history.push({ index, configuration })
  }

  /** Reverts the configurations at or after `index`. */
  truncateFrom(index: number): void {
    while (this.#history.length > 1 && this.current.index >= index) this.#history.pop()
  }

  /** Drops the configurations that were superseded at or before `index`. */
  compactTo(index: number): void {
    const keep = this.#history.findLastIndex((candidate) => candidate.index <= index)
    if (keep > 0) this.#history.splice(0, keep)
  }

  reset(base: IndexedConfiguration): void {
    this.#history = [base]
  }
}

type ChangeResult =
  | { readonly ok: true; readonly configuration: Configuration }
  | { readonly ok: false; readonly reason: ChangeRejection }

/**
 * Computes the configuration that results from a change. Adding or removing one voter takes a
 * single step (4.1); larger changes go through a joint configuration (4.3).
 */
export function nextConfiguration(current: Configuration, change: MembershipChange): ChangeResult {
  if (change.type === 'leave-joint') {
    return isJoint(current) ? accepted(leaveJoint(current)) : rejected('not-joint')
  }
  if (isJoint(current)) return rejected('already-joint')
  if (hasDuplicatePeer(change.steps)) return rejected('nothing-to-change')

  const target = applySteps(current, change.steps)
  if (target.voters.length === 0) return rejected('no-voters')
  if (equalConfigurations(current, target)) return rejected('nothing-to-change')
  if (changedVoters(current, target) <= 1 && !change.explicitLeave) return accepted(target)
  return accepted({
    ...target,
    outgoing: current.voters,
    autoLeave: !change.explicitLeave,
  })
}

export function leaveJoint(joint: Configuration): Configuration {
  return { ...joint, outgoing: [], autoLeave: false }
}

function applySteps(current: Configuration, steps: readonly MembershipStep[]): Configuration {
  const voters = new Set<PeerId>(current.voters)
  const learners = new Set<PeerId>(current.learners)
  for (const step of steps) {
    voters.delete(step.peer)
    learners.delete(step.peer)
    if (step.type === 'add-voter') voters.add(step.peer)
    if (step.type === 'add-learner') learners.add(step.peer)
  }
  return {
    voters: ascending(voters),
    outgoing: [],
    learners: ascending(learners),
    autoLeave: false,
  }
}

function changedVoters(before: Configuration, after: Configuration): number {
  const added = after.voters.filter((peer) => !before.voters.includes(peer)).length
  const removed = before.voters.filter((peer) => !after.voters.includes(peer)).length
  return added + removed
}

const hasDuplicatePeer = (steps: readonly MembershipStep[]): boolean =>
  new Set(steps.map((step) => step.peer)).size !== steps.length

const accepted = (configuration: Configuration): ChangeResult => ({ ok: true, configuration })
const rejected = (reason: ChangeRejection): ChangeResult => ({ ok: false, reason })
