/** `flaredb region`: lists regions and changes their placement manually. */

import type { Command } from 'commander'
import colors from 'picocolors'
import type { Region } from '../../client/flaredb/index.ts'
import { parseUint64 } from '../flags.ts'
import { field, formatSize } from '../output.ts'
import { type Session, withSession } from './run.ts'
import { waitUntilMoved } from './wait.ts'

const COLUMNS = [
  ['region', 'right'],
  ['ns', 'right'],
  'from',
  'to',
  'epoch',
  'leader',
  'replicas',
  ['keys', 'right'],
  ['size', 'right'],
  'operation',
] as const

const RULE_COLUMNS = ['rule', 'active', 'reason']

export function addRegionCommands(flare: Command): void {
  const region = flare.command('region').description('Manage regions')
  region
    .command('ls')
    .alias('list')
    .description('List the regions of the namespace')
    .option('--all', 'list the regions of all namespaces')
    .action(withSession(list))
  region
    .command('split')
    .description('Split a region')
    .argument('<id>')
    .argument('[keys...]', 'split keys (default: the approximate middle)')
    .action(withSession(split))
  region
    .command('merge')
    .description('Merge a region into an adjacent region (experimental)')
    .argument('<id>', 'the source region, which is removed')
    .argument('<into>', 'the adjacent target region, which keeps its id')
    .action(withSession(merge))
  region
    .command('transfer')
    .description('Transfer leadership to the replica on another store')
    .argument('<id>')
    .argument('<to>')
    .action(withSession(transfer))
  region
    .command('move')
    .description('Move a replica from one store to another')
    .argument('<id>')
    .argument('<from>')
    .argument('<to>')
    .option('--no-wait', 'return once the move has begun')
    .action(withSession(move))
  region
    .command('explain')
    .description('Show how each placement rule evaluates a region')
    .argument('<id>')
    .action(withSession(explain))
}

async function list({ db, namespace, out, options }: Session) {
  const rows: (readonly unknown[])[] = []
  for await (const region of db.admin.regions(options.all ? undefined : namespace.name)) {
    if (out.json) out.line(objectOf(region))
    else rows.push(rowOf(region, out))
  }
  if (!out.json) out.table(COLUMNS, rows)
}

async function split({ db, out }: Session, id: string, ...rest: unknown[]) {
  const keys = (rest[0] as string[]).map((key) => out.bytes(key))
  await db.admin.split(idOf(id), keys)
  out.result(STARTED, `region ${id} is being split`)
}

async function merge({ db, out }: Session, id: string, into: string) {
  await db.admin.merge(idOf(id), idOf(into))
  out.result(STARTED, `region ${id} is being merged into ${into}; check progress with "region ls"`)
}

async function transfer({ db, out }: Session, id: string, to: string) {
  await db.admin.transfer(idOf(id), to)
  out.result(STARTED, `leadership of region ${id} is being transferred to ${to}`)
}

async function move(session: Session, id: string, from: string, to: string) {
  const { db, out, options } = session
  await db.admin.move(idOf(id), from, to)
  const complete = options.wait === true
  if (complete) {
    await waitUntilMoved(session, from, idOf(id), ([region]) =>
      region?.doing === '' ? `the move was canceled; see "region explain ${id}"` : undefined,
    )
  }
  const verb = complete ? 'was' : 'is being'
  out.result({ ...STARTED, complete }, `region ${id} ${verb} moved from ${from} to ${to}`)
}

async function explain({ db, out }: Session, id: string) {
  const { region, verdicts } = await db.admin.explain(idOf(id))
  if (out.json) {
    out.line({ region: region && objectOf(region), verdicts })
    return
  }
  if (region !== undefined) out.table(COLUMNS, [rowOf(region, out)])
  out.print('')
  out.table(
    RULE_COLUMNS,
    verdicts.map(({ rule, acts, reason }) => [rule, acts ? colors.yellow('yes') : 'no', reason]),
  )
}

const STARTED = { begun: true }

const idOf = (text: string): bigint => parseUint64('region', text)

const rowOf = (region: Region, out: Session['out']): readonly unknown[] => [
  region.id,
  region.namespaceId,
  region.startKey.length === 0 ? colors.dim('start') : out.cell(region.startKey),
  region.endKey.length === 0 ? colors.dim('end') : out.cell(region.endKey),
  `${region.version}.${region.confVer}`,
  region.leader === '' ? colors.yellow('none') : colors.green(region.leader),
  region.peers.map(({ store, learner }) => (learner ? `${store} (learner)` : store)).join(' '),
  region.keys,
  formatSize(region.bytes),
  region.doing,
]

const objectOf = ({ startKey, endKey, ...region }: Region): object => ({
  ...region,
  ...field('startKey', startKey),
  ...field('endKey', endKey),
})
