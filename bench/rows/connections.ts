/**
 * End users who have joined actors, each with its own token and its own `plasma-cluster/browser`
 * client.
 */

import { readdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { type ActorConnection, connect } from '../../src/durable/client/browser/index.ts'
import { openFileLimit } from '../../src/node/os/file-limit.ts'
import type { room } from '../actors.ts'
import type { Cluster } from '../cluster.ts'
import { ACTOR_FILES, READY_SECONDS } from './actor-calls.ts'
import { closedLoop, cycle, expectCount, type Outcome, type Row, scaled } from './row.ts'

type Connection = ActorConnection<typeof room>

const IDLE_USERS = 10_000
const IDLE_ROOMS = 1000
/** Two periods of the sockets' heartbeats. */
const IDLE_SECONDS = 40
/** Lets the node collect the garbage of starting, and of the connecting. */
const REST_SECONDS = 15
const TALKERS = 50
const PERIOD_MS = 50
/** A broadcast that takes longer counts as lost. */
const LOST_AFTER_MS = 2000

function clientOf(cluster: Cluster, user: number) {
  const endpoints = [`http://${cycle(cluster.endpoints, user)}`]
  const token = cluster.issuer?.tokenOf(`user-${user}`)
  return cluster.closeAfterRow(connect({ endpoints, token, timeoutMs: READY_SECONDS * 1000 }))
}

const waitForRooms = (cluster: Cluster): Promise<number> =>
  clientOf(cluster, 0).actor<typeof room>('room', 'first').count()

/** A client tries to connect until it succeeds, so without this check the row would never end. */
function checkFileLimit(users: number): void {
  const needed = readdirSync('/proc/self/fd').length + users
  if (needed > openFileLimit())
    throw new Error(`the clients need ${needed} open files; raise the limit with ulimit -n`)
}

/** Spreads the users over the nodes and the rooms. */
async function join(cluster: Cluster, users: number, rooms: number): Promise<Connection[]> {
  checkFileLimit(users)
  const connections: Connection[] = []
  let next = 0
  const { error } = await closedLoop(100, { operations: users }, async () => {
    const user = next++
    connections.push(await clientOf(cluster, user).join<typeof room>('room', `${user % rooms}`))
  })
  if (error !== undefined) throw new Error(error)
  return connections
}

/**
 * Each user sends the time at a fixed rate, whether or not the others keep up. An operation is one
 * delivery.
 */
function talk(connections: readonly Connection[]): (seconds: number) => Promise<Outcome> {
  let round = { startMs: 0, latenciesMs: [] as number[] }
  let error: string | undefined
  async function listen(connection: Connection): Promise<void> {
    for await (const { data: sentMs } of connection) {
      if (sentMs >= round.startMs) round.latenciesMs.push(performance.now() - sentMs)
    }
  }
  for (const connection of connections) {
    listen(connection).catch(({ message }) => {
      error ??= message
    })
  }
  return async (seconds) => {
    round = { startMs: performance.now(), latenciesMs: [] }
    const { startMs, latenciesMs } = round
    const sent = Math.ceil((seconds * 1000) / PERIOD_MS) * connections.length
    for (let i = 0; i < sent; i++) {
      const earlyMs = startMs + (i * PERIOD_MS) / connections.length - performance.now()
      if (earlyMs > 0) await sleep(earlyMs)
      cycle(connections, i).broadcast('time', performance.now())
    }
    const expected = sent * (connections.length - 1)
    const deadlineMs = performance.now() + LOST_AFTER_MS
    while (latenciesMs.length < expected && performance.now() < deadlineMs) await sleep(5)
    const operations = latenciesMs.length
    return { operations, latenciesMs, lostShare: 1 - operations / expected, error }
  }
}

const common = { peers: [], actors: ACTOR_FILES, usesIam: true, hasEndUsers: true } as const

export const CONNECTION_ROWS: readonly Row[] = [
  {
    ...common,
    name: 'durable-connections-idle',
    title: 'A node with 10,000 idle connections of end users',
    metric: 'cpu',
    cluster: 'durable-connections-idle',
    nodes: 1,
    async prepare(cluster, scale) {
      const residentBytes = () => cycle(cluster.nodes, 0).memory().resident
      await waitForRooms(cluster)
      await sleep(REST_SECONDS * 1000 * scale)
      const bytesBefore = residentBytes()
      const users = scaled(IDLE_USERS, scale)
      const connections = await join(cluster, users, scaled(IDLE_ROOMS, scale))
      const ids = connections.map(({ id }) => id)
      await sleep(REST_SECONDS * 1000 * scale)
      return {
        async run() {
          await sleep(IDLE_SECONDS * 1000 * scale)
          expectCount('reconnects', connections.filter(({ id }, i) => id !== ids[i]).length, 0)
          // An operation is one second of one connection.
          const operations = users * IDLE_SECONDS * scale
          return { operations, bytesPerClient: (residentBytes() - bytesBefore) / users }
        },
      }
    },
  },
  {
    ...common,
    name: 'durable-connections-broadcast',
    title: '50 end users in one room, each broadcasting 20 times a second',
    metric: 'rate',
    cluster: 'durable-connections-broadcast',
    inRounds: true,
    roundSeconds: 10,
    async prepare(cluster, scale) {
      await waitForRooms(cluster)
      // With three, each node has one.
      return { run: talk(await join(cluster, Math.max(3, scaled(TALKERS, scale)), 1)) }
    },
  },
]
