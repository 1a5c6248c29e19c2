/** `flaredb store` and `flaredb tso`. */

import type { Command } from 'commander'
import colors from 'picocolors'
import type { StoreInfo, StoreStateName } from '../../client/flaredb/index.ts'
import { parseCount } from '../flags.ts'
import { dateOf, formatSize } from '../output.ts'
import { type Session, withSession } from './run.ts'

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
    .description('List stores and show the placement driver leader')
    .action(withSession(list))
  for (const [name, state, text] of STATES) {
    store
      .command(name)
      .description(text)
      .argument('<store>')
      .action(withSession((session, storeName) => set(session, storeName as string, state)))
  }
}

const STATES = [
  ['drain', 'draining', 'Move all replicas off a store, which stays in the cluster'],
  ['up', 'up', 'Return a store to service'],
] as const satisfies readonly (readonly [string, StoreStateName, string])[]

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

async function set({ db, out }: Session, name: string, state: StoreStateName) {
  await db.admin.setStore(name, state)
  out.result({ store: name, state }, `store ${name} is ${state}`)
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
