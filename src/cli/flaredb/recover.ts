/** `flaredb recover`: lists and recovers the regions that have lost their quorum. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Command } from 'commander'
import colors from 'picocolors'
import { connect } from '../../client/connect.ts'
import {
  type FlareClient,
  FlareError,
  type RecoverResponse,
  type RecoveryRange,
} from '../../client/flaredb/index.ts'
import { NodeError } from '../../node/error.ts'
import type { ConnectionFlags } from '../flags.ts'
import { EXIT, field, type Output, printNotice } from '../output.ts'
import { confirm } from '../prompt.ts'
import { connectOptionsOf } from '../session.ts'
import { type Session, withSession } from './run.ts'

const POLL_INTERVAL_MS = 500
/** A survey fails while a replica is starting, splitting or being recovered. */
const SURVEY_ATTEMPTS = 20
const MAX_POLLS = 240

const COLUMNS = ['namespace', 'keys', ['region', 'right'], 'surviving replica'] as const

export function addRecoverCommand(flare: Command): void {
  flare
    .command('recover')
    .description('Recover regions that have lost their quorum (see docs/guides/recovery.md)')
    .argument('[stores...]', 'the stores that are permanently lost')
    .option('--dry-run', 'only list the regions and key ranges that are affected')
    .option('--recreate', 'put key ranges without any replica back into service, empty')
    .option('--pause-effects', 'begin no effect until plasma effect resume')
    .option('--yes', 'do not ask for confirmation')
    .action(withSession(recover))
}

async function recover({ db, out, options }: Session, ...args: unknown[]) {
  const stores = args[0] as string[]
  const recreate = options.recreate === true
  const before = await retry(() => db.admin.recover(stores))
  printDamage(out, before)
  const hasWork =
    stores.length > 0 || before.recoverableCount > 0n || (recreate && before.lostCount > 0n)
  if (options.dryRun || !hasWork) return report(out, before)
  if (!options.yes) await confirm(questionOf(stores, before, options))
  if (options.pauseEffects) await pauseEffects(options)
  await retry(() => db.admin.recover(stores, { force: true, recreate }))
  for (let polls = 0; polls < MAX_POLLS; polls++) {
    await sleep(POLL_INTERVAL_MS)
    const after = await retry(() => db.admin.recover())
    if (!after.running) return report(out, after)
  }
  out.error('unavailable', "the recovery is still running; the placement driver's log says why")
  return EXIT.unavailable
}

/** The pause is in the system group, so it needs none of the regions that are to be recovered. */
async function pauseEffects(options: Session['options']): Promise<void> {
  const client = connect(await connectOptionsOf(options as unknown as ConnectionFlags))
  try {
    await client.actors.pause({ scope: 'all', name: '' })
  } catch (error) {
    throw new NodeError(
      `nothing was recovered, because the effects could not be paused: ${(error as Error).message}`,
    )
  } finally {
    client.close()
  }
  printNotice('effects are paused; run plasma effect resume --all when you are ready')
}

function questionOf(
  stores: readonly string[],
  damage: RecoverResponse,
  { recreate, pauseEffects }: Session['options'],
): string {
  const { recoverableCount, lostCount } = damage
  return [
    stores.length > 0 && `The data on ${stores.join(', ')} is given up.`,
    recoverableCount > 0n &&
      'Writes that did not reach a surviving replica are lost, even acknowledged ones.',
    recoverableCount > 0n &&
      !pauseEffects &&
      'Actors and workflows may then repeat effects, or begin those of runs that were cancelled, unless you pass --pause-effects.',
    recreate === true && lostCount > 0n && 'The key ranges without a replica become empty.',
  ]
    .filter((sentence) => sentence !== false)
    .join('\n')
}

function report(out: Output, damage: RecoverResponse): number {
  const { recoverableCount, lostCount, running } = damage
  const summary = summaryOf(damage)
  out.result({ recoverableCount, lostCount, running }, summary ?? 'all regions have a quorum')
  return summary === undefined ? EXIT.ok : EXIT.damaged
}

/** Undefined if all keys are in service. */
export function summaryOf(damage: RecoverResponse): string | undefined {
  const { recoverableCount, lostCount, running } = damage
  const fix = running ? 'their recovery is in progress' : 'plasma flare recover restores them'
  const lines = [
    recoverableCount > 0n && `regions without a quorum: ${recoverableCount}; ${fix}`,
    lostCount > 0n &&
      `key ranges without a replica: ${lostCount}; plasma flare recover --recreate puts them back into service, empty`,
  ].filter((line) => line !== false)
  return lines.length === 0 ? undefined : colors.red(lines.join('\n'))
}

export function printDamage(out: Output, { recoverable, lost }: RecoverResponse): void {
  const ranges = [...recoverable, ...lost]
  if (out.json) for (const range of ranges) out.line(objectOf(range))
  else if (ranges.length > 0) {
    out.table(
      COLUMNS,
      ranges.map(({ namespace, startKey, endKey, region, store, lastIndex }) => [
        namespace,
        out.range(startKey, endKey),
        store === '' ? '' : region,
        store === '' ? colors.red('none') : `${store}, up to index ${lastIndex}`,
      ]),
    )
  }
}

const objectOf = ({
  namespace,
  startKey,
  endKey,
  region,
  store,
  lastIndex,
}: RecoveryRange): object => ({
  namespace,
  ...field('startKey', startKey),
  ...field('endKey', endKey),
  ...(store === ''
    ? { verdict: 'lost' }
    : { region, replica: store, index: lastIndex, verdict: 'no-quorum' }),
})

/** Undefined if it cannot be determined, because a store that is not gone does not answer. */
export async function findDamage(db: FlareClient): Promise<RecoverResponse | undefined> {
  try {
    return await retry(() => db.admin.recover(), 3)
  } catch (error) {
    if (error instanceof FlareError && ['invalid', 'busy'].includes(error.reason)) return undefined
    throw error
  }
}

async function retry<T>(call: () => Promise<T>, attempts = SURVEY_ATTEMPTS): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await call()
    } catch (error) {
      const isBusy = error instanceof FlareError && error.reason === 'busy'
      if (!isBusy || attempt >= attempts) throw error
    }
    await sleep(POLL_INTERVAL_MS)
  }
}
