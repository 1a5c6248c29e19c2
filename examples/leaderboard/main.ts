/**
 * Fills a leaderboard with 100,000 players, and reads it. Run
 * `npm start -- --set 'actors=[../leaderboard/leaderboard.ts]'`, then `npm run example
 * examples/leaderboard/main.ts`.
 */

import { styleText } from 'node:util'
import { connect } from 'plasma-cluster/client'
import { endpoints } from '../endpoints.ts'
import { type Entry, leaderboard, MAX_BATCH } from './leaderboard.ts'

const PLAYERS = 100_000

const client = connect({ endpoints, timeoutMs: 30_000 })
const board = client.actor(leaderboard, 'arcade')

heading(`Submit the scores of ${PLAYERS} players, ${MAX_BATCH} at a time`)
for (let first = 0; first < PLAYERS; first += MAX_BATCH) {
  const numbers = Array.from({ length: MAX_BATCH }, (_, i) => first + i)
  await board.submitAll(numbers.map((n) => ({ player: `p${n}`, score: (n * 7919) % PLAYERS })))
}
console.log(`  the board has ${await board.count()} players`)

heading('The top ten, in two pages')
const page = await board.top({ limit: 5 })
show(page)
show(await board.top({ limit: 5, after: page.at(-1) }))

heading('Ada plays three times, and her best score counts')
for (const score of [40_000, 70_000, 60_000]) await board.submit({ player: 'ada', score })
show(await board.around({ player: 'ada', each: 2 }))
client.close()

function show(entries: readonly Entry[]): void {
  console.log(`  ${entries.map(({ player, score }) => `${player} ${score}`).join(', ')}`)
}

function heading(text: string): void {
  console.log(`\n${styleText('bold', text)}`)
}
