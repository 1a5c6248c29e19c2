/** `flaredb watch`: prints one line per change in a range until interrupted. */

import type { Command } from 'commander'
import colors from 'picocolors'
import type { Change } from '../../client/flaredb/index.ts'
import { parseCount, parseDurationMs, parseUint64 } from '../flags.ts'
import { dateOf, field, jsonOf, printNotice } from '../output.ts'
import { onShutdownSignal } from '../shutdown.ts'
import { rangeOf } from './kv.ts'
import { type Session, withSession } from './run.ts'

export function addWatchCommand(flare: Command): void {
  flare
    .command('watch')
    .description('Watch a range for changes (prints JSON when piped)')
    .argument('[prefix]')
    .option('--from <key>', 'start of the range (inclusive)')
    .option('--to <key>', 'end of the range (exclusive)')
    .option('--since <timestamp>', 'start after this timestamp (default: now)')
    .option('--prev', 'include the previous value of each key')
    .option('--keys-only', 'omit values')
    .option('--resolved', 'also print resolved timestamps in JSON output, for use with --since')
    .option('--hold <seconds>', 'retain unseen changes for this long, even after the watch ends')
    .option('--limit <changes>', 'exit after this many changes')
    .action(withSession(watch))
}

async function watch({ namespace, out, options }: Session, prefix: string | undefined) {
  const json = out.json || !process.stdout.isTTY
  const limit = options.limit === undefined ? Infinity : parseCount('--limit', `${options.limit}`)
  const controller = new AbortController()
  onShutdownSignal(() => controller.abort())
  const subscription = namespace.watch({
    ...(rangeOf(out, options, prefix) ?? {}),
    ...(options.since === undefined ? {} : { since: parseUint64('--since', `${options.since}`) }),
    previous: options.prev === true,
    keysOnly: options.keysOnly === true,
    signal: controller.signal,
    ...(options.hold === undefined ? {} : { holdMs: parseDurationMs('--hold', `${options.hold}`) }),
  })
  const printResolved = json && options.resolved === true
  let printedCount = 0
  for await (const { changes, resolved } of subscription.batches()) {
    for (const change of changes.slice(0, limit - printedCount)) {
      console.log(json ? jsonOf(objectOf(change)) : lineOf(change, out))
    }
    printedCount += changes.length
    if (printedCount >= limit) return
    if (printResolved) console.log(jsonOf({ resolved }))
  }
  printNotice(
    `resolved up to ${subscription.resolved}; resume with --since ${subscription.resolved}`,
  )
}

const objectOf = ({ type, key, value, version, expires, previous }: Change): object => ({
  type,
  ...field('key', key),
  ...(type === 'put' ? field('value', value) : {}),
  version,
  ...(expires === undefined ? {} : { expires }),
  ...(previous === undefined
    ? {}
    : { previous: { ...field('value', previous.value), version: previous.version } }),
})

function lineOf(
  { type, key, value, version, expires, previous }: Change,
  out: Session['out'],
): string {
  const before = previous === undefined ? '' : colors.dim(`  previous: ${out.cell(previous.value)}`)
  const until = expires === undefined ? '' : colors.dim(`  expires ${expires.toISOString()}`)
  const name = type === 'put' ? colors.green('put') : colors.red('del')
  const valueText = type === 'put' ? ` = ${out.cell(value)}` : ''
  return `${colors.dim(dateOf(version))} ${name} ${out.cell(key)}${valueText}${until}${before}`
}
