/** One durable actor with 100,000 players in its collections. */

import type { Cluster } from '../cluster.ts'
import { ACTOR_FILES, connectActors } from './actor-calls.ts'
import { closedLoop, expectCount, type Row, randomBelow, scaled, type Workload } from './row.ts'

const PLAYERS = 100_000
const LOAD_BATCH_PLAYERS = 500
const MAX_SCORE = 1_000_000_000

/** The scores that each cluster's board must have, by player. */
const MODELS = new WeakMap<Cluster, number[]>()

/** Names sort as their numbers do. */
const nameOf = (player: number): string => `player-${String(player).padStart(9, '0')}`

async function leaderboard(cluster: Cluster, scale: number) {
  const callAt = await connectActors(cluster, 1, 'board')
  let calls = 0
  // The client visits the nodes in turn.
  const call = (handler: string, input = '') => callAt(calls++, 'all', handler, input)
  const scores = MODELS.get(cluster) ?? []
  MODELS.set(cluster, scores)

  /** Gives the players new scores. The reply is the number of all players. */
  const submit = async (first: number, count: number): Promise<void> => {
    const entries = Array.from({ length: count }, (_, i) => {
      scores[first + i] = randomBelow(MAX_SCORE)
      return [nameOf(first + i), scores[first + i]]
    })
    expectCount('players', Number(await call('submit', JSON.stringify(entries))), scores.length)
  }
  /** Returns a function that reads the top ten, and throws unless they are those of this moment. */
  const topReader = () => {
    const ranking = [...scores.entries()].sort(([a, x], [b, y]) => y - x || b - a)
    const top = ranking.slice(0, 10).map(([player, score]) => [score, nameOf(player)])
    const expected = JSON.stringify(top)
    return async (): Promise<void> => {
      const reply = await call('top')
      if (reply !== expected) throw new Error(`the top ten are ${reply}, expected ${expected}`)
    }
  }

  const players = scaled(PLAYERS, scale)
  while (scores.length < players) {
    await submit(scores.length, Math.min(LOAD_BATCH_PLAYERS, players - scores.length))
  }
  return { update: () => submit(randomBelow(players), 1), topReader }
}

type Leaderboard = Awaited<ReturnType<typeof leaderboard>>

const boardRow = (
  name: string,
  title: string,
  pick: (board: Leaderboard) => () => Promise<void>,
): Row => ({
  name: `durable-board-${name}`,
  title: `${title} of 100,000 rows, one client`,
  metric: 'rate',
  inRounds: true,
  cluster: 'three nodes',
  peers: [],
  actors: ACTOR_FILES,
  async prepare(cluster, scale): Promise<Workload> {
    const board = await leaderboard(cluster, scale)
    const operation = pick(board)
    return {
      run: (seconds) => closedLoop(1, { seconds }, operation),
      verify: () => board.topReader()(),
    }
  },
})

export const LEADERBOARD_ROWS: readonly Row[] = [
  boardRow('top', 'The top ten', (board) => board.topReader()),
  boardRow('update', 'An update of one', (board) => board.update),
]
