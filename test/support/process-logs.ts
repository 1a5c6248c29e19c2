/**
 * Passes the output of a test's child processes to the test runner, which shows its end when the test fails. The output
 * goes through files, so that the runner also has it after it has killed a test that hangs.
 */

import { createHash } from 'node:crypto'
import { appendFileSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { basename, join } from 'node:path'
import type { LocalProcess } from '../../src/local/process.ts'

/** The environment variable with which the runner names a directory for the files. */
export const LOG_DIRECTORY = 'PLASMA_TEST_LOGS'

const TAIL_LINES = 15
const LINE_CHARACTERS = 400
/** A file may start many clusters one after another, so only the logs that were written last are shown. */
const SHOWN = { node: 8, program: 3 }

/** Appends a child's output to its file. A node that is restarted with the same config keeps its file. */
export function keepLog(child: LocalProcess): void {
  const directory = process.env[LOG_DIRECTORY]
  if (directory === undefined) return
  const args = child.process.spawnargs
  const config = / node --config (\S+)/.exec(args.join(' '))?.[1]
  const kind = config === undefined ? 'program' : 'node'
  const title = `${kind} ${config ?? args.map((arg) => basename(arg)).join(' ')}`.replace(
    /\s+/g,
    ' ',
  )
  const file = join(directory, `${kind}-${createHash('sha256').update(title).digest('hex')}`)
  const append = (line: string): void => appendFileSync(file, `${line.slice(0, LINE_CHARACTERS)}\n`)
  append(title)
  child.onLine(append)
  void child.exit.then(({ code, signal }) => append(`(the process exited with ${code ?? signal})`))
}

/** Returns the last lines of each log in the directory, under the name of its process. */
export function readLogTails(directory: string): string {
  const oldestFirst = readdirSync(directory)
    .map((name) => ({ name, writtenMs: statSync(join(directory, name)).mtimeMs }))
    .sort((a, b) => a.writtenMs - b.writtenMs)
  return Object.entries(SHOWN)
    .flatMap(([kind, count]) =>
      oldestFirst.filter(({ name }) => name.startsWith(kind)).slice(-count),
    )
    .map(({ name }) => {
      const [title, ...lines] = readFileSync(join(directory, name), 'utf8').trimEnd().split('\n')
      return [`The end of the log of ${title}:`, ...lines.slice(-TAIL_LINES)].join('\n  ')
    })
    .join('\n\n')
}
