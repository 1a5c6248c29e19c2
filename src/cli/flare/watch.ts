/** `watch`: what happens in a range, a line for each change, until somebody ends it. */

import type { Command } from 'commander'
import colors from 'picocolors'
import type { Change } from '../../client/flare/index.ts'
import { onWishToEnd } from '../signals.ts'
import { rangeOf } from './kv.ts'
import { dateOf, field, jsonOf } from './output.ts'
import { countOf, EXIT, millisecondsOf, note, runs, type Session, wholeOf } from './run.ts'

export function addWatchCommand(flare: Command): void {
  flare
    .command('watch')
    .description('show changes as they come: a line each, JSON in a pipe')
    .argument('[prefix]')
    .option('--from <key>', 'the first key')
    .option('--to <key>', 'the first key not to watch')
    .option('--since <timestamp>', 'changes later than this; without it, from now on')
    .option('--prev', 'with what each key was before')
    .option('--keys-only', 'without values')
    .option('--resolved', 'in JSON also how far it has come: what to give as --since later')
    .option('--hold <seconds>', 'keep all that is not seen yet for so long, also when this ends')
    .option('--limit <changes>', 'end after so many')
    .action(runs(watch))
}

async function watch({ namespace, out, options }: Session, prefix: string | undefined) {
  const json = out.json || !process.stdout.isTTY
  const limit = options.limit === undefined ? Infinity : countOf('--limit', `${options.limit}`)
  const ending = new AbortController()
  onWishToEnd(() => ending.abort())
  const watching = namespace.watch({
    ...(rangeOf(out, options, prefix) ?? {}),
    ...(options.since === undefined ? {} : { since: wholeOf('--since', `${options.since}`) }),
    previous: options.prev === true,
    keysOnly: options.keysOnly === true,
    signal: ending.signal,
    ...(options.hold === undefined ? {} : { holdMs: millisecondsOf('--hold', `${options.hold}`) }),
  })
  const resolvedToo = json && options.resolved === true
  let shown = 0
  for await (const { changes, resolved } of watching.batches()) {
    for (const change of changes.slice(0, limit - shown)) {
      console.log(json ? jsonOf(objectOf(change)) : lineOf(change, out))
    }
    shown += changes.length
    if (shown >= limit) return EXIT.ok
    if (resolvedToo) console.log(jsonOf({ resolved }))
  }
  note(`seen all up to ${watching.resolved}: go on with --since ${watching.resolved}`)
  return EXIT.ok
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
  const before = previous === undefined ? '' : colors.dim(`  before: ${out.text(previous.value)}`)
  const until = expires === undefined ? '' : colors.dim(`  until ${expires.toISOString()}`)
  const name = type === 'put' ? colors.green('put') : colors.red('del')
  const what = type === 'put' ? ` = ${out.text(value)}` : ''
  return `${colors.dim(dateOf(version))} ${name} ${out.text(key)}${what}${until}${before}`
}
