/**
 * An operator who uses the Maintenance API while the clients work: raises and disarms NOSPACE,
 * compares hashes, defragments, moves the leader, and frees space when the quota is reached.
 */

import type { Chainfire, Outcome } from '../../../src/api/chainfire/router/chainfire.ts'
import type { Command } from '../../../src/core/chainfire/kv/types.ts'
import type { Violation } from '../../engine/report.ts'
import type { SimNode } from '../../engine/world/node.ts'
import type { RandomStream } from '../../engine/world/random.ts'
import type { World } from '../../engine/world/world.ts'
import {
  type AlarmChange,
  checkMaintenance,
  type MaintenanceHistory,
} from '../checkers/maintenance.ts'
import type { Connection } from './client.ts'
import type { History, WriteCall } from './history.ts'
import { remove } from './requests.ts'

/** Longer than the request timeout. A call to a node that dies never returns. */
const CALL_TIMEOUT_US = 5_000_000

export class Operator {
  readonly history: MaintenanceHistory = { changes: [], listings: [], hashes: [] }
  readonly finished = true
  readonly #world: World
  readonly #calls: History['calls']
  readonly #connect: (node: SimNode) => Connection | undefined
  readonly #random: RandomStream
  #state: 'working' | 'cleaning-up' | 'done' = 'working'
  #lastMember = 0n
  #isClean = false
  #loop = Promise.resolve()

  constructor(
    world: World,
    { calls }: History,
    connect: (node: SimNode) => Connection | undefined,
  ) {
    this.#world = world
    this.#calls = calls
    this.#connect = connect
    this.#random = world.randomness.stream('operator', '')
  }

  start(): void {
    this.#loop = this.#run()
  }

  /** From now on, it only clears alarms. */
  stop(): void {
    this.#state = 'cleaning-up'
    this.#isClean = false
  }

  /** Resolves once its last call has ended. */
  end(): Promise<void> {
    this.#state = 'done'
    return this.#loop
  }

  unmet(): string[] {
    return this.#isClean ? [] : ['the alarms could not be cleared']
  }

  check(): Violation[] {
    return checkMaintenance(this.history)
  }

  sleep(us: number): Promise<undefined> {
    const { scheduler, microtasks } = this.#world
    return new Promise((resolve) =>
      scheduler.after(us, { node: 'operator', kind: 'client' }, () => {
        microtasks.requestDrain()
        resolve(undefined)
      }),
    )
  }

  /** Resolves to undefined if the node is down or does not respond. */
  async call<T>(node: SimNode, send: (chainfire: Chainfire) => Promise<T>): Promise<T | undefined> {
    const chainfire = node.up && !node.paused ? this.#connect(node)?.chainfire : undefined
    return chainfire && (await Promise.race([send(chainfire), this.sleep(CALL_TIMEOUT_US)]))
  }

  async #run(): Promise<void> {
    const actions = [
      () => this.#raiseAlarm(),
      () => this.#compareHashes(this.#recentRevision()),
      () => this.#compact(this.#recentRevision()),
      () => this.#moveLeader(),
    ]
    while (this.#state !== 'done') {
      await this.sleep(this.#random.between(100_000, 800_000))
      if (this.#state === 'working') await this.#random.pick(actions)()
      await this.#clearAlarms()
    }
  }

  #anyNode(): SimNode {
    return this.#random.pick(this.#world.replicas)
  }

  async #raiseAlarm(): Promise<void> {
    await this.#change('activate', ++this.#lastMember)
    await this.sleep(this.#random.below(600_000))
  }

  #recentRevision(): number {
    return Math.max(1, this.#world.observer.lastRevision - this.#random.below(3))
  }

  /** Hashes before and after the physical compaction. */
  async #compact(revision: number): Promise<void> {
    await this.#write({ op: 'compact', revision })
    await this.#compareHashes(revision)
    await this.call(this.#anyNode(), (chainfire) => chainfire.defragment())
    await this.#compareHashes(revision)
  }

  async #compareHashes(revision: number): Promise<void> {
    const { replicas, scheduler } = this.#world
    const hashOn = async (node: SimNode) => {
      const outcome = await this.call(node, (chainfire) => chainfire.hash(revision))
      if (!outcome?.ok) return
      this.history.hashes.push({ ...outcome.value, node: node.name, atUs: scheduler.nowUs })
    }
    await Promise.all(replicas.map(hashOn))
  }

  async #moveLeader(): Promise<void> {
    const leader = this.#world.leader()
    if (leader === undefined) return
    await this.call(leader, (chainfire) => chainfire.transferLeader(this.#anyNode().name))
  }

  /** For an alarm that the quota raised, it follows the documented procedure. */
  async #clearAlarms(): Promise<void> {
    const { scheduler } = this.#world
    const invokeUs = scheduler.nowUs
    const listed = await this.call(this.#anyNode(), (chainfire) => chainfire.alarms())
    if (!listed?.ok) return
    const members = listed.value
      .filter(({ type }) => type === 'NOSPACE')
      .map(({ member }) => member)
    this.history.listings.push({ invokeUs, returnUs: scheduler.nowUs, members })
    this.#isClean = members.length === 0
    if (members.some((member) => member === 0n || member > this.#lastMember)) {
      const deleted = await this.#write(remove('\0', '\0'))
      if (!deleted?.ok) return
      await this.#write({ op: 'compact', revision: deleted.header.revision })
      await this.call(this.#anyNode(), (chainfire) => chainfire.defragment())
    }
    for (const member of members) await this.#change('deactivate', member)
  }

  async #change(action: AlarmChange['action'], member: bigint): Promise<void> {
    const { scheduler } = this.#world
    const node = this.#anyNode()
    await this.call(node, async (chainfire) => {
      const { changes } = this.history
      const call = { action, member, invokeUs: scheduler.nowUs }
      const index = changes.push({ ...call, returnUs: undefined, outcome: undefined }) - 1
      const outcome = await chainfire.write({
        op: 'alarm',
        action,
        alarm: { type: 'NOSPACE', member },
      })
      changes[index] = { ...call, returnUs: scheduler.nowUs, outcome }
    })
  }

  /** The clients' checkers must know of these writes. */
  #write(command: Command): Promise<Outcome<unknown> | undefined> {
    const { scheduler } = this.#world
    const node = this.#anyNode()
    return this.call(node, async (chainfire) => {
      const call: WriteCall = {
        type: 'write',
        command,
        client: 'operator',
        node: node.name,
        invokeUs: scheduler.nowUs,
        returnUs: undefined,
        outcome: undefined,
      }
      this.#calls.push(call)
      call.outcome = await chainfire.write(command)
      call.returnUs = scheduler.nowUs
      return call.outcome
    })
  }
}
