/** Runs generated mutants of `src/core`, each on the cases that execute its change most often. */

import { RunAborted } from '../engine/failure/shrink.ts'
import {
  checkerFindings,
  inParallel,
  isFailure,
  type SimulatorThread,
  withThread,
} from '../mutants/thread.ts'
import { countAt } from './branches.ts'
import { filesIn, formatCase, type MeasuredCase, readSource, scheduleOf } from './corpus.ts'
import { percent } from './coverage.ts'
import { applyMutation, type Mutation, mutationsOf } from './mutations.ts'
import { lineAt, lineOf } from './syntax.ts'

/** A run that is several times slower than this is taken to be in an endless loop. */
const limitSeconds = ({ events }: MeasuredCase): number => Math.ceil(10 + events / 4000)

/** `assertion` is any exception, `aborted` an endless loop or a crash, and `unreached` a mutant that no case executes. */
const KILLED = ['checker', 'assertion', 'aborted'] as const
const SURVIVED = ['survived', 'unreached'] as const
type Fate = (typeof KILLED)[number] | (typeof SURVIVED)[number]

export const allMutations = (): Mutation[] =>
  filesIn('src/core/**/*.ts').flatMap((file) => mutationsOf(file, readSource(file)))

/** `measured` must have passed on the unchanged source. Prints a line per mutant, and the totals. */
export async function runMutations(
  mutations: readonly Mutation[],
  measured: readonly MeasuredCase[],
  { runs, jobs }: { readonly runs: number; readonly jobs: number },
): Promise<void> {
  const fates: Fate[] = []
  await inParallel(mutations, jobs, async (share) => {
    for (const mutation of share) {
      const { name, file, operator, start } = mutation
      const text = readSource(file)
      const mutated = applyMutation(text, mutation)
      const [fate, detail] = await withThread({ sources: { [file]: mutated } }, (thread) =>
        test(thread, covering(mutation, measured).slice(0, runs)),
      )
      fates.push(fate)
      console.log(`${name} ${fate} ${file}:${lineOf(text, start)} (${operator}) ${detail}`)
      console.log(`  - ${lineAt(text, start)}\n  + ${lineAt(mutated, start)}`)
    }
  })
  const count = (fate: Fate): number => fates.filter((each) => each === fate).length
  const killed = KILLED.reduce((sum, fate) => sum + count(fate), 0)
  const details = [...KILLED, ...SURVIVED].map((fate) => `${fate} ${count(fate)}`).join(', ')
  console.log(`${killed} of ${fates.length} killed, ${percent(killed, fates.length)}: ${details}`)
}

/** The cases that execute the mutation, by executions per event. */
function covering(
  { file, offset, preceding }: Mutation,
  measured: readonly MeasuredCase[],
): MeasuredCase[] {
  // After an early return, V8 may count only the next statement correctly, and not those after it.
  const reaches = ({ blocks }: MeasuredCase): boolean =>
    preceding.every((start) => countAt(blocks[file] ?? [], start) > 0)
  return measured
    .filter(reaches)
    .map((each) => ({ each, rate: countAt(each.blocks[file] ?? [], offset) / each.events }))
    .filter(({ rate }) => rate > 0)
    .sort((a, b) => b.rate - a.rate)
    .map(({ each }) => each)
}

async function test(
  thread: SimulatorThread,
  cases: readonly MeasuredCase[],
): Promise<[Fate, string]> {
  if (cases.length === 0) return ['unreached', '']
  let differing = 0
  for (const each of cases) {
    try {
      const { report } = await thread.run(scheduleOf(each), limitSeconds(each))
      if (report.hash !== each.hash) differing++
      if (!isFailure(report)) continue
      const [found] = checkerFindings(report).violations
      const { invariant, message = '' } = found ?? report.violations[0] ?? {}
      const detail = `${invariant} ${message.split('\n')[0]?.slice(0, 160)}`
      return [found ? 'checker' : 'assertion', `${formatCase(each)}: ${detail}`]
    } catch (error) {
      if (!(error instanceof RunAborted)) throw error
      return ['aborted', `${formatCase(each)}: ${error.message}`]
    }
  }
  return ['survived', `the trace changed in ${differing} of ${cases.length} runs`]
}
