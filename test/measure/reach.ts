/** Prints how far the full tier's seeds reach into a service: the matrix of `test/reach`, and the lines that no seed has run. */

import type { Block } from '../../sim/mutants/sources.ts'
import { inParallel, withThread } from '../../sim/mutants/thread.ts'
import { EXCEPTIONS } from '../reach/exceptions.ts'
import { covers, goalsOf, Matrix, schedulesOf } from '../reach/matrix.ts'
import type { Service } from '../reach/services.ts'
import { BASELINE_SECONDS } from './baseline.ts'
import { countAt } from './branches.ts'
import { percent } from './coverage.ts'
import { modulesIn, readSource } from './files.ts'
import { lineAt, lineOf, placesIn } from './syntax.ts'

/** The statements of a file that no run has executed yet, by their offsets. Only those inside functions count. */
interface Lines {
  readonly text: string
  readonly all: number
  missed: number[]
}

function linesOf(file: string): Lines {
  const text = readSource(file)
  const starts = placesIn(text)
    .flatMap((place) => {
      const { type } = place.node
      const body = type === 'ArrowFunctionExpression' ? place.child('body') : undefined
      if (body !== undefined) return body.node.type === 'BlockStatement' ? [] : [body]
      return /^(?!Block|Empty)\w+Statement$|^VariableDeclaration$/.test(type) ? [place] : []
    })
    .map(({ start }) => start)
  // A line counts once, by its first statement.
  const missed = [...Map.groupBy(starts, (start) => lineOf(text, start)).values()].map((own) =>
    Math.min(...own),
  )
  return { text, all: missed.length, missed }
}

/** `share` is the share of the full tier's seeds to run. */
export async function printReach(service: Service, share: number, jobs: number): Promise<void> {
  const files = modulesIn(Object.values(service.code).flat())
  const lines = new Map(files.map((file) => [file, linesOf(file)]))
  const matrix = new Matrix(service)
  const schedules = schedulesOf(service, share)
  let done = 0
  await inParallel(schedules, jobs, (own) =>
    withThread({ coverage: files, recordsReach: true }, async (thread) => {
      for (const schedule of own) {
        const { report, blocks, reach } = await thread.run(schedule, BASELINE_SECONDS)
        if (report.verdict !== 'pass')
          console.error(`${schedule.name} fails: ${report.violations[0]?.message}`)
        if (reach) matrix.add(reach)
        for (const [file, each] of lines) each.missed = notRun(each.missed, blocks[file] ?? [])
        if (++done % 20 === 0)
          console.error(`ran ${done} of ${schedules.length} seeds of ${service.name}`)
      }
    }),
  )
  console.log(
    `\nOf ${schedules.length} seeds, this many made each call, and met each event during it:\n\n${matrix.format()}\n`,
  )
  for (const goal of matrix.missed()) console.log(`never reached: ${goal}`)
  const unreached = goalsOf(service).filter((goal) => matrix.count(goal) === 0)
  for (const exception of EXCEPTIONS) {
    const goals = unreached.filter((goal) => covers(exception, goal))
    if (goals.length > 0)
      console.log(`excused: ${exception.goals.join(' ')}\n  ${exception.reason}`)
  }
  printLines(service, lines)
}

const notRun = (offsets: readonly number[], blocks: readonly Block[]): number[] =>
  offsets.filter((offset) => countAt(blocks, offset) === 0)

function printLines({ name, code }: Service, lines: ReadonlyMap<string, Lines>): void {
  console.log('\nNo seed has run these lines:\n')
  for (const [file, { text, missed }] of lines)
    for (const offset of missed.toSorted((a, b) => a - b))
      console.log(`${file}:${lineOf(text, offset)}: ${lineAt(text, offset)}`)
  console.log()
  for (const [part, paths] of Object.entries(code)) {
    const own = modulesIn(paths).map((file) => lines.get(file) as Lines)
    const all = own.reduce((sum, each) => sum + each.all, 0)
    const run = own.reduce((sum, each) => sum - each.missed.length, all)
    console.log(
      `${`${name}, ${part}`.padEnd(24)}${percent(run, all).padStart(8)}  ${run}/${all} lines`,
    )
  }
}
