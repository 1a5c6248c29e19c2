/**
 * A test driver for one Raft machine: a disk that syncs on request, messages that wait for their
 * batch, and a state machine. A crash keeps only synced batches.
 */

import assert from 'node:assert/strict'
import type { RaftSafetyChecker } from '../../../sim/engine/checkers/raft-invariants.ts'
import { type PeerId, peerId } from '../../../src/base/ids.ts'
import { votersOnly } from '../../../src/core/raft/configuration.ts'
import { RaftMachine } from '../../../src/core/raft/machine.ts'
import {
  type Configuration,
  type Entry,
  type HardState,
  RAFT_DEFAULTS,
  type RaftConfig,
  type RaftEffect,
  type RaftInput,
  type RaftMark,
  type RaftMessage,
  type SnapshotMeta,
} from '../../../src/core/raft/types.ts'

interface Snapshot {
  readonly meta: SnapshotMeta
  readonly state: readonly string[]
}

/** A Raft message, or an entire snapshot. */
export type Packet =
  | { readonly type: 'message'; readonly message: RaftMessage }
  | {
      readonly type: 'snapshot'
      readonly from: PeerId
      readonly to: PeerId
      readonly term: number
      readonly snapshot: Snapshot
    }

interface Disk {
  hardState: HardState
  base: SnapshotMeta
  entries: Entry[]
  applied: number
  state: readonly string[]
}

interface Batch {
  readonly changes: ((disk: Disk) => void)[]
  readonly deferredPackets: Packet[]
  /** Inputs for the machine once the batch is durable. */
  readonly onDurable: RaftInput[]
}

interface PeerOptions {
  readonly config?: Partial<RaftConfig>
  readonly configuration?: Configuration
}

export class Peer {
  readonly id: PeerId
  machine: RaftMachine
  /** The data of the applied entries, as text. */
  state: string[] = []
  readonly reads: { token: number; index: number | undefined }[] = []
  readonly marks: RaftMark[] = []
  readonly #emit: (packet: Packet) => void
  readonly #checker: RaftSafetyChecker
  readonly #config: Partial<RaftConfig>
  readonly batches: Batch[] = []
  #disk: Disk
  #received = new Map<number, Snapshot>()
  #generation = 0
  #savedApplied = 0
  /** Called for every effect before it is executed. */
  onEffect: (effect: RaftEffect) => void = () => {}

  constructor(
    id: number,
    options: PeerOptions,
    checker: RaftSafetyChecker,
    emit: (packet: Packet) => void,
  ) {
    this.id = peerId(id)
    this.#emit = emit
    this.#checker = checker
    this.#config = options.config ?? {}
    this.#disk = {
      hardState: { term: 0, vote: undefined, commit: 0 },
      base: { index: 0, term: 0, configuration: options.configuration ?? votersOnly([]) },
      entries: [],
      applied: 0,
      state: [],
    }
    this.machine = this.#boot()
  }

  get status() {
    return this.machine.status()
  }

  get isLeader(): boolean {
    return this.machine.core.role === 'leader'
  }

  #boot(): RaftMachine {
    const { hardState, base, entries, applied, state } = this.#disk
    this.state = [...state]
    this.#savedApplied = applied
    const seed = Number(this.id) * 7919 + this.#generation++ * 104729 + (this.#config.seed ?? 0)
    const config = { ...RAFT_DEFAULTS, ...this.#config, self: this.id, seed }
    return new RaftMachine(config, { hardState, base, entries: [...entries], applied })
  }

  /** Steps one input and ends the turn. */
  step(input: RaftInput): void {
    this.machine.step(input)
    this.turn()
  }

  /**
   * Ends a turn: executes effects until there are no more, and collects their writes in one batch.
   */
  turn(): void {
    const batch: Batch = { changes: [], deferredPackets: [], onDurable: [] }
    for (;;) {
      const effects = this.machine.take()
      const violations = this.#checker.observe(this.machine)
      assert.deepEqual(violations, [])
      if (effects.length === 0) break
      for (const effect of effects) this.#interpret(effect, batch)
    }
    this.#saveApplied(batch)
    this.batches.push(batch)
    while (this.batches[0]?.onDurable.length === 0) this.#commit(this.batches.shift() as Batch)
  }

  /** Makes the oldest batch durable. Returns false if none is in flight. */
  sync(): boolean {
    const batch = this.batches.shift()
    if (!batch) return false
    this.#commit(batch)
    for (const input of batch.onDurable) this.machine.step(input)
    this.turn()
    return true
  }

  #commit(batch: Batch): void {
    for (const change of batch.changes) change(this.#disk)
    for (const packet of batch.deferredPackets) this.#emit(packet)
  }

  #saveApplied(batch: Batch): void {
    const { applied } = this.machine.core
    if (applied === this.#savedApplied) return
    this.#savedApplied = applied
    const state = [...this.state]
    batch.changes.push((disk) => saveApplied(disk, applied, state))
  }

  syncAll(): void {
    while (this.sync()) {}
  }

  /** Restarts from the durable state. */
  crash(): void {
    this.batches.length = 0
    this.#received.clear()
    this.machine = this.#boot()
    assert.deepEqual(this.#checker.restarted(this.machine), [])
    this.turn()
  }

  receive(packet: Packet): void {
    if (packet.type === 'message') {
      this.step({ type: 'message', message: packet.message })
      return
    }
    const { from, term, snapshot } = packet
    this.#received.set(snapshot.meta.index, snapshot)
    this.step({ type: 'snapshot-received', from, term, snapshot: snapshot.meta })
  }

  #interpret(effect: RaftEffect, batch: Batch): void {
    this.onEffect(effect)
    switch (effect.type) {
      case 'persist':
        batch.changes.push((disk) => saveLog(disk, effect))
        batch.onDurable.push({ type: 'persisted', batch: effect.batch })
        return
      case 'send': {
        const packet: Packet = { type: 'message', message: effect.message }
        if (effect.now) this.#emit(packet)
        else batch.deferredPackets.push(packet)
        return
      }
      case 'apply':
        this.#apply(effect.entries)
        return
      case 'read-state':
        this.reads.push({ token: effect.token, index: effect.index })
        return
      case 'read-rejected':
        this.reads.push({ token: effect.token, index: undefined })
        return
      case 'fetch-log':
        this.#fetch(effect, batch)
        return
      case 'send-snapshot':
        this.#sendSnapshot(effect.to, effect.atLeastIndex)
        return
      case 'install-snapshot':
        this.#install(effect.snapshot, batch)
        return
      case 'compact-log':
        batch.changes.push((disk) => {
          if (effect.base.index <= disk.base.index) return
          disk.base = effect.base
          disk.entries = disk.entries.filter((entry) => entry.index > effect.base.index)
        })
        return
      case 'mark':
        this.marks.push(effect.name)
        return
      default:
    }
  }

  #apply(entries: readonly Entry[]): void {
    for (const entry of entries) {
      this.state.push(entry.kind === 'data' ? new TextDecoder().decode(entry.data) : entry.kind)
    }
    const last = entries.at(-1) as Entry
    assert.equal(this.state.length, last.index, 'every entry is applied exactly once, in order')
    this.machine.step({ type: 'applied', index: last.index })
  }

  /** Evicted entries are on disk or in a batch in flight. */
  #fetch(effect: Extract<RaftEffect, { type: 'fetch-log' }>, batch: Batch): void {
    const disk: Disk = { ...this.#disk, entries: [...this.#disk.entries] }
    for (const { changes } of [...this.batches, batch]) for (const change of changes) change(disk)
    const all = disk.entries.filter(({ index }) => index >= effect.from && index <= effect.to)
    const entries: Entry[] = []
    let bytes = 0
    for (const entry of all) {
      bytes += entry.data.length
      if (bytes > effect.maxBytes && entries.length > 0) break
      entries.push(entry)
    }
    this.machine.step({ type: 'log-fetched', token: effect.token, entries })
  }

  #sendSnapshot(to: PeerId, atLeastIndex: number): void {
    const { applied, term } = this.machine.core
    assert.ok(applied >= atLeastIndex)
    const snapshot = { meta: this.machine.snapshotAt(applied), state: [...this.state] }
    this.#emit({ type: 'snapshot', from: this.id, to, term, snapshot })
    this.machine.step({ type: 'snapshot-sent', to, index: applied })
  }

  #install(meta: SnapshotMeta, batch: Batch): void {
    const snapshot = this.#received.get(meta.index) as Snapshot
    batch.changes.push((disk) => {
      disk.base = meta
      disk.entries = []
      disk.applied = meta.index
      disk.state = snapshot.state
      this.state = [...snapshot.state]
    })
    batch.onDurable.push({ type: 'snapshot-installed', index: meta.index })
  }
}

function saveLog(disk: Disk, persist: Extract<RaftEffect, { type: 'persist' }>): void {
  const { hardState, truncate, entries } = persist
  if (hardState) disk.hardState = hardState
  if (truncate) disk.entries = disk.entries.filter((entry) => entry.index < truncate)
  for (const entry of entries) {
    const last = disk.entries.at(-1)?.index ?? disk.base.index
    assert.equal(entry.index, last + 1, 'the log on disk has no gap')
    disk.entries.push(entry)
  }
}

function saveApplied(disk: Disk, applied: number, state: readonly string[]): void {
  if (applied <= disk.applied) return
  disk.applied = applied
  disk.state = state
}
