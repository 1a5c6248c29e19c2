/** `flaredb batch`: several writes in one request, atomic within each region. */

import type { Command } from 'commander'
import colors from 'picocolors'
import { type BatchOp, VersionMismatch } from '../../client/flaredb/index.ts'
import { EXIT } from '../output.ts'
import type { BatchOutcome } from './any-namespace.ts'
import { type JsonLine, jsonLines } from './json-lines.ts'
import { ExpiryTimes } from './records.ts'
import { type Session, withSession } from './run.ts'

const COLUMNS = ['operations', 'outcome', ['version', 'right']] as const

export function addBatchCommand(flare: Command): void {
  flare
    .command('batch')
    .description('Put and delete keys in one request (atomic per region only)')
    .argument(
      '[file]',
      'JSON lines, such as {"op":"put","key":"a","value":"1"} or {"op":"delete","key":"b","expect":"17"}',
      '-',
    )
    .action(withSession(batch))
}

async function batch({ db, keyspace, out }: Session, file: string) {
  const ops: BatchOp[] = []
  const times = new ExpiryTimes(db)
  const lineOfKey = new Map<string, number>()
  for await (const line of jsonLines(file, ['op', 'expect', 'expires'])) {
    const key = Buffer.from(line.key).toString('latin1')
    const earlier = lineOfKey.get(key)
    if (earlier !== undefined) throw line.error(`duplicate key, first written on line ${earlier}`)
    lineOfKey.set(key, line.position.line)
    ops.push(parseOp(line, await times.toCluster(line.expiresMs())))
  }
  const parts = await keyspace.batch(ops)
  const objects = parts.map(({ ops, version, error }) => ({
    ops,
    ...(version === undefined ? {} : { version }),
    ...(error === undefined ? {} : { error: { reason: error.reason, text: error.message } }),
  }))
  out.show(
    { parts: objects },
    COLUMNS,
    parts.map(({ ops, version, error }) => [
      ops.map((index) => index + 1).join(' '),
      error === undefined ? colors.green('done') : colors.red(`${error.reason}: ${error.message}`),
      version ?? '',
    ]),
  )
  return exitCodeOf(parts)
}

/** The exit code for the most severe outcome. */
function exitCodeOf(parts: readonly BatchOutcome[]): number {
  const errors = parts.flatMap(({ error }) => error ?? [])
  if (errors.length === 0) return EXIT.ok
  if (errors.some(({ reason }) => reason === 'undetermined')) return EXIT.undetermined
  if (errors.every((error) => error instanceof VersionMismatch)) return EXIT.mismatch
  return errors.some(({ reason }) => reason === 'unavailable') ? EXIT.unavailable : EXIT.refused
}

function parseOp(line: JsonLine, expiresMs: bigint): BatchOp {
  const op = line.operation(['put', 'delete'], ['put'])
  const expect = line.expect()
  const target = { key: line.key, ...(expect !== undefined && { expect }) }
  if (op === 'delete') return { op, ...target }
  return { op, ...target, value: line.value as Uint8Array, expiresMs }
}
