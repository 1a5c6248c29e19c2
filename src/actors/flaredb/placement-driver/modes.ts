/**
 * Namespaces on their way to another mode: regions' leaders are asked how they stand, and get the next order; when all
 * are through a phase, and what else could be lost with it is looked at, the next one is written down.
 */

import { coverAll, modePhaseOver, modeStep, modeWanted } from '../../../core/placement/mode.ts'
import { viewNamespaces } from '../../../core/placement/namespaces.ts'
import type { ModeChangeRecord, NamespaceRecord } from '../../../core/placement/records.ts'
import type { RegionSeen } from '../../../core/placement/regions.ts'
import type { NamespaceId, RegionId } from '../../../core/region/types.ts'
import type { AskOutcome, Context, Question } from '../../../runtime/actor.ts'
import type { DriverNamespaceMode, DriverNamespacesAre } from '../../../wire/messages/driver.ts'
import type { Driving } from './driving.ts'
import { hearStatus } from './hear.ts'
import type { Leaders } from './leaders.ts'
import { LockSweep } from './lock-sweep.ts'
import { refuse } from './refuse.ts'
import { StrayPeers } from './stray-peers.ts'

/** Leaders asked in one round. */
const AT_ONCE = 64

/** What this driver knows of one phase of one change. */
interface Phase {
  readonly change: ModeChangeRecord
  readonly done: Set<RegionId>
  readonly waits: Map<RegionId, string>
  /** Behind the regions: who may hold rows that no region knows of, or locks of transactions that began before. */
  readonly last: StrayPeers | LockSweep | undefined
}

export class Modes {
  readonly #driving: Driving
  readonly #leaders: Leaders
  readonly #phases = new Map<NamespaceId, Phase>()
  readonly #busy = new Set<RegionId>()

  constructor(driving: Driving, leaders: Leaders) {
    this.#driving = driving
    this.#leaders = leaders
  }

  get changing(): boolean {
    return [...this.#driving.picture.namespaces.values()].some(({ change }) => change !== undefined)
  }

  want({ name, mode }: DriverNamespaceMode, question: Question, context: Context): void {
    const { picture } = this.#driving
    const record = picture.namespaces.get(name)
    if (record === undefined) {
      refuse(question, 'not-found', `there is no namespace ${name}`, context)
      return
    }
    const wanted = modeWanted(record, mode)
    if (typeof wanted === 'string') {
      refuse(question, 'busy', `the mode of namespace ${name} is changing: ${wanted}`, context)
      return
    }
    if (wanted !== record) picture.put({ of: 'namespace', id: name, now: wanted })
    const namespaces = viewNamespaces(picture, name, (it) => this.doing(it))
    const are: DriverNamespacesAre = { kind: 'driver.namespaces-are', namespaces }
    this.#driving.answer(question, are, context)
  }

  /** What a change waits for, in words; undefined: there is none. */
  doing({ namespace, change }: NamespaceRecord): string | undefined {
    if (change === undefined) return undefined
    const phase = this.#phases.get(namespace.id)
    const regions = this.#driving.picture.regions.of(namespace.id)
    const done = regions.filter(({ descriptor }) => phase?.done.has(descriptor.id)).length
    const [first] = phase?.waits ?? []
    const why =
      first !== undefined
        ? `; region ${first[0]} waits for ${first[1]}`
        : done === regions.length
          ? (phase?.last?.waits ?? '')
          : ''
    const words = { seal: 'sealed and alike', carry: 'carried', unseal: 'taken back' }
    return `to ${change.to}: ${done} of ${regions.length} regions ${words[change.phase]}${why}`
  }

  /** A round of every change that is on disk by now. */
  drive(context: Context): void {
    for (const record of this.#driving.picture.namespaces.values()) {
      if (record.change === undefined) this.#phases.delete(record.namespace.id)
      else this.#round(record, record.change, context)
    }
  }

  #round(record: NamespaceRecord, change: ModeChangeRecord, context: Context): void {
    const phase = this.#phaseOf(record, change)
    const regions = this.#driving.picture.regions.of(record.namespace.id)
    const left = regions.filter(({ descriptor }) => !phase.done.has(descriptor.id))
    if (left.length === 0 && coverAll(regions.map(({ descriptor }) => descriptor))) {
      this.#through(record, phase, context)
      return
    }
    for (const { descriptor } of left.slice(0, AT_ONCE)) {
      if (!this.#busy.has(descriptor.id)) this.#whenWritten(descriptor.id, phase, context)
    }
  }

  #phaseOf({ namespace }: NamespaceRecord, change: ModeChangeRecord): Phase {
    const known = this.#phases.get(namespace.id)
    if (known?.change.phase === change.phase && known.change.epoch === change.epoch) return known
    const last =
      change.phase !== 'seal'
        ? undefined
        : change.to === 'strong'
          ? new StrayPeers(namespace.id, this.#driving, this.#leaders)
          : new LockSweep(this.#driving, this.#leaders)
    const phase: Phase = { change, done: new Set(), waits: new Map(), last }
    this.#phases.set(namespace.id, phase)
    return phase
  }

  #through(record: NamespaceRecord, { change, last }: Phase, context: Context): void {
    if (last !== undefined && !last.clear(context)) return
    const { name } = record.namespace
    context.log.info({ namespace: name, ...change }, 'a phase of a change of mode is over')
    context.mark(`driver.mode-${change.phase}`)
    this.#driving.picture.put({ of: 'namespace', id: name, now: modePhaseOver(record) })
  }

  #whenWritten(region: RegionId, phase: Phase, context: Context): void {
    this.#busy.add(region)
    this.#driving.whenWritten((landed, later) => {
      if (!landed || !this.#ask(region, phase, later)) this.#busy.delete(region)
    }, context)
  }

  #ask(region: RegionId, phase: Phase, context: Context): boolean {
    const { picture } = this.#driving
    const seen = picture.regions.get(region)
    if (seen === undefined) return false
    const held = this.#held(seen, phase.change)
    phase.waits.set(region, held ?? 'its leader')
    if (held !== undefined) return false
    return this.#leaders.status(seen, context, (outcome, later) => {
      if (!this.#stands(seen, phase, outcome, later)) this.#busy.delete(region)
    })
  }

  /** What began before goes to its end first. */
  #held({ descriptor }: RegionSeen, { phase }: ModeChangeRecord): string | undefined {
    if (phase !== 'seal') return undefined
    const { moves, foundings } = this.#driving.picture
    if (moves.has(descriptor.id)) return 'a move to end'
    if (foundings.has(descriptor.id)) return 'its stores to found it'
    const merge = this.#driving.picture.mergeOf(descriptor.id)
    return merge !== undefined ? 'a merge to end' : undefined
  }

  /** False: there is nothing to order now. */
  #stands(
    { descriptor: { id } }: RegionSeen,
    phase: Phase,
    outcome: AskOutcome,
    context: Context,
  ): boolean {
    const heard = hearStatus(this.#driving.picture, outcome, context)
    if (heard === undefined || heard.status.descriptor.id !== id) return false
    const { status, leader } = heard
    if (!status.serving) return false
    const next = modeStep(phase.change, status.mode)
    if (next.step === 'done') {
      phase.waits.delete(id)
      phase.done.add(id)
      return false
    }
    if (next.step === 'wait') {
      phase.waits.set(id, next.why)
      return false
    }
    const { to, epoch: modeEpoch } = phase.change
    const without = status.descriptor.peers
      .filter(({ store }) => this.#driving.picture.stores.get(store)?.state === 'gone')
      .map(({ peer }) => peer)
    const order = { order: 'mode', step: next.order, mode: to, modeEpoch, without } as const
    const { epoch } = status.descriptor
    this.#leaders.order({ leader, id, epoch }, order, context, (refusal, later) => {
      this.#busy.delete(id)
      if (refusal === undefined) return
      phase.waits.set(id, refusal)
      later.log.info({ region: id, step: next.order, refusal }, 'a change of mode has to wait')
    })
    return true
  }
}
