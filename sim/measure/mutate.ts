/** Runs generated mutants of `src/core`, each on the cases that execute its change most often. */

import {
  formatCase,
  inParallel,
  isCheckerViolation,
  isFailure,
  runCases,
} from '../mutants/thread.ts'
import { countAt } from './branches.ts'
import { filesIn, type MeasuredCase, readSource } from './corpus.ts'
import { percent } from './coverage.ts'
import { applyMutation, type Mutation, mutationsOf } from './mutations.ts'
import { lineAt, lineOf } from './syntax.ts'

/** A run that is several times slower than this is taken to be in an endless loop. */
const limitSeconds = ({ events }: MeasuredCase): number => Math.ceil(10 + events / 4000)

/** `assertion` is any exception, and `unreached` a mutant that no case executes. */
const KILLED = ['checker', 'assertion', 'timeout'] as const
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
  await inParallel(mutations, jobs, async (mutation) => {
    const { name, file, operator, start } = mutation
    const text = readSource(file)
    const mutated = applyMutation(text, mutation)
    const [fate, detail] = await test(file, mutated, covering(mutation, measured).slice(0, runs))
    fates.push(fate)
    console.log(`${name} ${fate} ${file}:${lineOf(text, start)} (${operator}) ${detail}`)
    console.log(`  - ${lineAt(text, start)}\n  + ${lineAt(mutated, start)}`)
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
  file: string,
  mutated: string,
  cases: readonly MeasuredCase[],
): Promise<[Fate, string]> {
  if (cases.length === 0) return ['unreached', '']
  let differing = 0
  for await (const [each, result] of runCases(
    { sources: { [file]: mutated } },
    cases,
    limitSeconds,
  )) {
    const { verdict, invariant, message, hash } = result
    if (hash !== each.hash) differing++
    if (!isFailure(result)) continue
    const fate =
      verdict === 'timeout' ? verdict : isCheckerViolation(result) ? 'checker' : 'assertion'
    return [fate, `${formatCase(each)}: ${invariant} ${message.slice(0, 160)}`]
  }
  return ['survived', `the trace changed in ${differing} of ${cases.length} runs`]
}
