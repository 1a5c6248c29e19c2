/**
 * Clients compete for one lock and in one election, through the code of the Lock and Election services.
 * They cancel calls, repeat them, revoke their leases while they wait, and let them expire. The key-value
 * calls that result enter the suite's history.
 */

import { QUEUE_ERRORS, Queues, type Winner } from '../../../src/api/chainfire/locks/queues.ts'
import type { Outcome } from '../../../src/api/chainfire/router/chainfire.ts'
import type { Command, CommandResult } from '../../../src/core/chainfire/kv/types.ts'
import { Status } from '../../../src/rpc/grpc/status.ts'
import type { Violation } from '../../engine/report.ts'
import type { SimNode } from '../../engine/world/node.ts'
import type { RandomStream } from '../../engine/world/random.ts'
import type { World } from '../../engine/world/world.ts'
import { type Attempt, checkLocks, checkObservation, type Observation } from '../checkers/locks.ts'
import type { Connection } from './client.ts'
import type { History, WriteCall } from './history.ts'
import { bytesOf } from './requests.ts'

/** Keys that start with `/` are outside the ranges of the generated clients. */
const [LOCK, ELECTION] = ['/lock', '/election']
const CLIENTS = 8
const ATTEMPTS = 160
const FIRST_LEASE = 900_000_000n
const RECONNECT_US = 150_000
const SLOW_WRITE_US = 100_000
const NEVER = new AbortController().signal

/** A client's work on one connection. It never continues once the connection is lost. */
interface Session {
  readonly client: string
  readonly connection: Connection
  isLost: boolean
  onLost(): void
}

type Work = (session: Session, random: RandomStream) => Promise<void>

export class LockWorkload {
  readonly #world: World
  readonly #history: History
  readonly #connect: (node: SimNode) => Connection | undefined
  readonly #sessions = new Set<Session>()
  readonly #attempts: Attempt[] = []
  readonly #observations: Observation[] = []
  #started = 0
  #running = 0

  constructor(world: World, history: History, connect: (node: SimNode) => Connection | undefined) {
    this.#world = world
    this.#history = history
    this.#connect = connect
  }

  start(): void {
    this.#world.microtasks.requestDrain()
    for (let i = 1; i <= CLIENTS; i++) {
      const name = i % 2 === 0 ? LOCK : ELECTION
      this.#running++
      void this.#repeat(
        `l${i}`,
        () => this.#started < ATTEMPTS,
        (session, random) => this.#compete(session, random, name),
      ).then(() => this.#running--)
    }
    void this.#repeat(
      'observer',
      () => true,
      (session, random) => this.#observe(session, random),
    )
  }

  get finished(): boolean {
    return this.#running === 0
  }

  stop(): void {
    this.#started = ATTEMPTS
  }

  connectionLost(node: string, shard: number | undefined): void {
    for (const session of this.#sessions) {
      const { connection } = session
      if (connection.node !== node || (shard ?? connection.shard) !== connection.shard) continue
      session.isLost = true
      this.#world.microtasks.requestDrain()
      session.onLost()
    }
  }

  unmet(): readonly string[] {
    return this.finished ? [] : ['a call still waits for a lock or an election']
  }

  check(): Violation[] {
    const timeline = this.#world.observer.timeline()
    return [
      ...checkLocks(this.#attempts, timeline),
      ...this.#observations.flatMap((each) => checkObservation(each, timeline)),
    ]
  }

  async #repeat(client: string, goesOn: () => boolean, work: Work): Promise<void> {
    const random = this.#world.randomness.stream('locks', client)
    while (goesOn()) {
      await this.#sleep(random.below(RECONNECT_US))
      const connection = this.#connect(random.pick(this.#world.nodes))
      if (connection === undefined) continue
      const { promise, resolve } = Promise.withResolvers<void>()
      const session = { client, connection, isLost: false, onLost: resolve }
      this.#sessions.add(session)
      await Promise.race([work(session, random), promise])
      this.#sessions.delete(session)
    }
  }

  async #compete(session: Session, random: RandomStream, name: string): Promise<void> {
    const lease = FIRST_LEASE + BigInt(this.#started++)
    const ttl = random.between(2, 4)
    if (!(await this.#write(session, { op: 'lease-grant', id: lease, ttl })).ok) return
    const controller = new AbortController()
    const disturbance = random.below(6)
    void this.#sleep(random.longTailed(0, 600_000), session).then(() => {
      if (disturbance === 0) controller.abort()
      if (disturbance === 1) void this.#write(session, revoke(lease))
    })
    const key = `${name}/${lease.toString(16)}`
    const attempt: Attempt = {
      name,
      key,
      seenRevision: 0,
      hasFailedWrite: false,
      abandonedWrites: [],
    }
    this.#attempts.push(attempt)
    const enter = (queues: Queues, signal: AbortSignal) =>
      name === LOCK
        ? queues.lock(bytesOf(name), lease, signal)
        : queues.campaign(bytesOf(name), lease, bytesOf(key), signal)
    if (disturbance === 2) {
      // The same call, abandoned on a slow node.
      const abandoned = new AbortController()
      void enter(this.#slowQueues(session, random, attempt), abandoned.signal)
      await this.#sleep(random.below(SLOW_WRITE_US), session)
      void this.#sleep(random.below(SLOW_WRITE_US), session).then(() => abandoned.abort())
    }
    const winner = await enter(this.#queues(session, attempt), controller.signal)
    attempt.returnUs = this.#nowUs
    attempt.result = resultOf(name, winner)
    if (!(winner instanceof Status)) await this.#hold(session, random, name, lease, winner)
  }

  async #hold(
    session: Session,
    random: RandomStream,
    name: string,
    lease: bigint,
    winner: Winner,
  ): Promise<void> {
    const queues = this.#queues(session)
    for (let i = random.below(4); i > 0; i--) {
      await this.#sleep(random.below(60_000), session)
      if (name === ELECTION) await queues.proclaim(winner, lease, bytesOf(`${lease} ${i}`))
    }
    const release = random.below(30)
    // With 0, the lease expires.
    if (release > 10)
      await (name === LOCK ? queues.unlock(winner.key, NEVER) : queues.resign(winner, NEVER))
    else if (release > 0) await this.#write(session, revoke(lease))
  }

  async #observe(session: Session, random: RandomStream): Promise<void> {
    const observation: Observation = { name: ELECTION, leaders: [] }
    this.#observations.push(observation)
    await this.#queues(session).observe(
      bytesOf(ELECTION),
      ({ header, kv }) => {
        observation.leaders.push({ kv, revision: header.revision, atUs: this.#nowUs })
        // A slow reader falls behind compactions.
        return this.#sleep(random.longTailed(0, 2_000_000), session)
      },
      NEVER,
    )
  }

  #queues(session: Session, attempt?: Attempt): Queues {
    const { range, readTxn, watch } = session.connection.chainfire
    const note = <T>(outcome: Outcome<T>): Outcome<T> => {
      if (attempt && outcome.ok)
        attempt.seenRevision = Math.max(attempt.seenRevision, outcome.header.revision)
      return outcome
    }
    return new Queues({
      chainfire: { range, watch, readTxn: (request) => readTxn(request).then(note) },
      write: async (request) => {
        const outcome = await this.#write(session, { op: 'txn', request })
        if (attempt && !outcome.ok) attempt.hasFailedWrite = true
        return note(outcome)
      },
      sleep: (ms) => this.#sleep(ms * 1000, session),
    })
  }

  #slowQueues(session: Session, random: RandomStream, { abandonedWrites }: Attempt): Queues {
    return new Queues({
      chainfire: session.connection.chainfire,
      write: async (request) => {
        await this.#sleep(random.below(SLOW_WRITE_US), session)
        const outcome = await this.#write(session, { op: 'txn', request })
        if (outcome.ok && outcome.value.op === 'txn' && outcome.value.response.succeeded)
          abandonedWrites.push(outcome.header.revision)
        return outcome
      },
      sleep: (ms) => this.#sleep(ms * 1000, session),
    })
  }

  async #write(session: Session, command: Command): Promise<Outcome<CommandResult>> {
    const { client, connection } = session
    const call: WriteCall = {
      type: 'write',
      command,
      client,
      node: connection.node,
      invokeUs: this.#nowUs,
      returnUs: undefined,
      outcome: undefined,
    }
    this.#history.calls.push(call)
    const outcome = await connection.chainfire.write(command)
    if (session.isLost) return new Promise(() => {})
    call.outcome = outcome
    call.returnUs = this.#nowUs
    return outcome
  }

  #sleep(delayUs: number, session?: Session): Promise<void> {
    const { scheduler, microtasks } = this.#world
    return new Promise((resolve) => {
      scheduler.after(delayUs, { node: session?.client ?? 'locks', kind: 'client' }, () => {
        microtasks.requestDrain()
        if (!session?.isLost) resolve()
      })
    })
  }

  get #nowUs(): number {
    return this.#world.scheduler.nowUs
  }
}

const revoke = (id: bigint): Command => ({ op: 'lease-revoke', id, term: 0, grantIndex: 0 })

function resultOf(name: string, winner: Winner | Status): NonNullable<Attempt['result']> {
  if (!(winner instanceof Status)) {
    const created = winner.createRevision
    return { created, token: name === LOCK ? winner.header.revision : created }
  }
  if (winner === QUEUE_ERRORS.canceled) return 'canceled'
  const isGone = winner === QUEUE_ERRORS.sessionExpired || winner === QUEUE_ERRORS.notLeader
  return isGone ? 'key-gone' : 'failed'
}
