/**
 * The import workload: copies a random history in steps, which split revisions and skip versions, and
 * ends the import. Meanwhile old steps arrive again, and clients read, watch and try to write.
 */

import type { Chainfire } from '../../../src/api/chainfire/router/chainfire.ts'
import type { Command, ImportStep, KeyValue } from '../../../src/core/chainfire/kv/types.ts'
import type { Violation } from '../../engine/report.ts'
import { Script, type ScriptStep } from '../../engine/script.ts'
import type { SimNode } from '../../engine/world/node.ts'
import type { RandomStream } from '../../engine/world/random.ts'
import type { World } from '../../engine/world/world.ts'
import { ImportModel } from '../checkers/import.ts'
import { format } from '../checkers/linearizability.ts'
import { bytesOf, put, rangeOf, remove, watchOf } from './requests.ts'

const STEPS = 120
const KEYS = 12
const THINK_TIME_US = [0, 300_000] as const
/** Far shorter than the import. */
const TTL_SECONDS = [2, 5] as const
const SOURCE = 0xe7cdn
const BUMP = 1000
const WATCH_WINDOW_BYTES = 1 << 20

export class ImportWorkload {
  readonly #world: World
  readonly #random: RandomStream
  readonly #connect: (node: SimNode) => Chainfire | undefined
  readonly #model = new ImportModel()
  readonly #steps: readonly ImportStep[]
  readonly #script: Script
  readonly #violations: Violation[] = []
  /** The number of steps that have succeeded, and the revision that the last one returned. */
  #done = 0
  #acknowledged = 0
  /** When the last step was first sent. */
  #endUs: number | undefined

  constructor(world: World, connect: (node: SimNode) => Chainfire | undefined) {
    this.#world = world
    this.#random = world.randomness.stream('import', '')
    this.#connect = connect
    this.#steps = generateSteps(this.#random, this.#model)
    this.#script = new Script(
      world,
      this.#steps.map((step, i) => this.#scriptStep(step, i)),
    )
  }

  /** The store's revision when the import has ended. */
  get endRevision(): number {
    const last = this.#steps.at(-1)
    return last?.type === 'end' ? last.revision : 0
  }

  get finished(): boolean {
    return this.#script.finished
  }

  start(): void {
    this.#script.start()
    this.#interfere()
  }

  stop(): void {}

  unmet(): string[] {
    return this.finished ? [] : [`the import is at step ${this.#done} of ${this.#steps.length}`]
  }

  check(): Violation[] {
    const { observer } = this.#world
    if (this.#endUs === undefined) return this.#violations
    for (const message of this.#model.checkLeases(observer.leases(), this.#endUs))
      this.#report(message)
    return this.#violations
  }

  #scriptStep(step: ImportStep, index: number): ScriptStep {
    return (done) =>
      this.#later(async (chainfire) => {
        if (chainfire === undefined) return done(false)
        if (step.type === 'end') this.#endUs ??= this.#world.scheduler.nowUs
        const outcome = await chainfire.write({ op: 'import', step })
        if (index !== this.#done) return
        if ('unavailable' in outcome) return done(false)
        if (outcome.ok) this.#acknowledged = outcome.header.revision
        else this.#report(`step ${index} failed with ${outcome.error}`)
        this.#done++
        done(true)
      })
  }

  #interfere(): void {
    this.#later((chainfire) => {
      if (this.#endUs !== undefined) return
      this.#interfere()
      if (chainfire === undefined || this.#done === 0) return
      const choice = this.#random.below(8)
      if (choice < 4) void this.#read(chainfire)
      else if (choice < 5) this.#watch(chainfire)
      else if (choice < 7) this.#repeatStep(chainfire)
      // A delayed write could be applied after the end, so the last steps go without them.
      else if (this.#done < STEPS / 2) void this.#write(chainfire)
    })
  }

  async #read(chainfire: Chainfire): Promise<void> {
    const acknowledged = this.#acknowledged
    const outcome = await chainfire.range(rangeOf('\0', '\0'))
    if (!outcome.ok || outcome.header.revision > this.endRevision) return
    const problem = this.#model.checkRead(outcome.value.kvs, outcome.header.revision, acknowledged)
    if (problem !== undefined) this.#report(problem)
  }

  /** The history has gaps, so a watcher may be canceled, but gets only changes of the source. */
  #watch(chainfire: Chainfire): void {
    const stream = chainfire.watch(WATCH_WINDOW_BYTES, ({ events, canceled }) => {
      for (const { kv } of events) {
        const isKnown = this.#model.changes.some(
          ({ key, modRevision }) =>
            modRevision === kv.modRevision && format(key) === format(kv.key),
        )
        if (!isKnown && kv.modRevision <= this.endRevision)
          this.#report(`a watcher received ${format(kv)}`)
      }
      if (canceled) stream.close()
    })
    stream.create(watchOf('\0', '\0', 0, { prevKv: true }))
  }

  #repeatStep(chainfire: Chainfire): void {
    const age = this.#random.below(Math.min(this.#done, 6))
    void chainfire.write({ op: 'import', step: this.#steps[this.#done - 1 - age] as ImportStep })
  }

  async #write(chainfire: Chainfire): Promise<void> {
    const command = this.#random.pick<Command>([
      put('k0', 'early'),
      remove('\0', '\0'),
      { op: 'lease-revoke', id: 1n, term: 0, grantIndex: 0 },
    ])
    const outcome = await chainfire.write(command)
    if (outcome.ok) this.#report(`${format(command)} succeeded during the import`)
  }

  #later(run: (chainfire: Chainfire | undefined) => unknown): void {
    const { scheduler, microtasks, nodes } = this.#world
    const label = { node: 'operator', kind: 'import' }
    scheduler.after(this.#random.between(...THINK_TIME_US), label, () => {
      microtasks.requestDrain()
      run(this.#connect(this.#random.pick(nodes)))
    })
  }

  #report(message: string): void {
    this.#violations.push({ invariant: 'import', message, atUs: this.#world.scheduler.nowUs })
  }
}

/** Also fills `model`. */
function generateSteps(random: RandomStream, model: ImportModel): ImportStep[] {
  let [run, sequence, lastLease] = [1n, 0, 0n]
  /** The revision of the next change. */
  let next = 2
  const steps: ImportStep[] = [{ type: 'start', source: SOURCE, run, previousRun: 0n }]
  const nextChange = (): KeyValue => {
    if (random.below(3) === 0) next += random.pick([1, 1, 7])
    const key = bytesOf(`k${random.below(KEYS)}`)
    const isPut = random.below(4) > 0
    const kv = {
      key,
      value: bytesOf(isPut ? `v${model.changes.length}` : ''),
      createRevision: isPut ? random.between(1, next) : 0,
      modRevision: next,
      version: isPut ? random.between(1, 9) : 0,
      lease: isPut ? random.pick([0n, ...model.leases.keys()]) : 0n,
    }
    model.changes.push(kv)
    return kv
  }
  while (steps.length < STEPS) {
    if (random.below(15) === 0) {
      steps.push({ type: 'start', source: SOURCE, run: run + 1n, previousRun: run++ })
      sequence = 0
    }
    const leases = Array.from({ length: Number(random.below(4) === 0) }, () => ({
      id: random.pick([++lastLease, ...model.leases.keys()]),
      ttl: random.between(...TTL_SECONDS),
    }))
    for (const { id, ttl } of leases) model.leases.set(id, ttl)
    const changes = Array.from({ length: random.below(6) }, nextChange)
    const endedLeases = [...model.leases.keys()].filter(() => random.below(10) === 0)
    const attached = new Set(model.pairsAt(next).map(({ lease }) => lease))
    for (const id of endedLeases) if (!attached.has(id)) model.leases.delete(id)
    if (random.below(3) === 0 || steps.length >= STEPS - 1) next++
    const lists = { leases, changes, endedLeases }
    const revisions = { revision: next - 1, verifiedRevision: 0 }
    steps.push({ type: 'copy', run, sequence: ++sequence, ...lists, ...revisions })
  }
  const end = { run, sequence: ++sequence, revision: next + BUMP }
  return [...steps, { type: 'end', ...end, phase: 'finished' }]
}
