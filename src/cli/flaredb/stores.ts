/** `flaredb store` and `flaredb tso`. */

import type { Command } from 'commander'
import colors from 'picocolors'
import type { Region, StoreInfo } from '../../client/flaredb/index.ts'
import { parseCount } from '../flags.ts'
import { dateOf, formatSize } from '../output.ts'
import { type Session, withSession } from './run.ts'
import { waitUntilMoved } from './wait.ts'

const COLUMNS = [
  'store',
  'state',
  'contact',
  ['replicas', 'right'],
  ['leaders', 'right'],
  ['size', 'right'],
  ['free', 'right'],
  ['writes/s', 'right'],
  ['reads/s', 'right'],
  'labels',
] as const

export function addStoreCommands(flare: Command): void {
  const store = flare.command('store').description('Manage stores')
  store
    .command('ls')
    .alias('list')
    .description('List stores and show the placement driver leader')
    .action(withSession(list))
  store
    .command('drain')
    .description('Move all replicas off a store, which stays in the cluster')
    .argument('<store>')
    .option('--no-wait', 'return once the store is draining')
    .action(withSession(drain))
  store
    .command('up')
    .description('Return a store to service')
    .argument('<store>')
    .action(withSession(up))
}

export function addTimestampCommand(flare: Command): void {
  flare
    .command('tso')
    .description('Allocate timestamps from the timestamp oracle')
    .argument('[count]', 'number of timestamps', '1')
    .action(withSession(allocateTimestamps))
}

async function list({ db, out }: Session) {
  const response = await db.admin.stores()
  out.show(response, COLUMNS, response.stores.map(rowOf))
  out.print(` ${colors.dim('driver')} ${response.driver}, epoch ${response.driverEpoch}`)
}

async function drain(session: Session, name: string) {
  const { db, out, options } = session
  await db.admin.setStore(name, 'draining')
  const complete = options.wait === true
  if (complete) await waitUntilMoved(session, name, undefined, obstacleOf)
  const text = `store ${name} is ${complete ? 'empty' : 'draining'}`
  out.result({ store: name, state: 'draining', complete }, text)

  async function obstacleOf(left: readonly Region[]): Promise<string | undefined> {
    const { stores } = await db.admin.stores()
    if (stores.some((store) => store.name === name && store.state === 'up'))
      return `store ${name} was returned to service before it was empty`
    // Only the placement driver knows which stores are learners, or too full.
    for (const { id, doing } of left) {
      if (doing !== '') return undefined
      const { verdicts } = await db.admin.explain(id)
      if (
        !verdicts.some(({ rule, reason }) => rule === 'drain' && reason.includes('no other store'))
      )
        return undefined
    }
    return `store ${name} is draining, but no other store can take its replicas; start or add one, or end the drain with "store up ${name}"`
  }
}

async function up({ db, out }: Session, name: string) {
  await db.admin.setStore(name, 'up')
  out.result({ store: name, state: 'up' }, `store ${name} is up`)
}

async function allocateTimestamps({ db, out }: Session, count: string) {
  const timestamps = await db.timestamps(parseCount('count', count))
  out.result(
    { ...timestamps, date: dateOf(timestamps.first) },
    `${timestamps.first}  ${colors.dim(dateOf(timestamps.first))}`,
  )
}

const rowOf = (store: StoreInfo): readonly unknown[] => [
  store.name,
  store.state === 'up' ? store.state : colors.yellow(store.state),
  store.contact === 'live' ? colors.green(store.contact) : colors.red(store.contact),
  store.peers,
  store.leaders,
  formatSize(store.bytes),
  formatSize(store.freeBytes),
  store.writes,
  store.reads,
  Object.entries(store.labels)
    .map(([name, value]) => `${name}=${value}`)
    .join(' '),
]
