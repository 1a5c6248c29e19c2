/** `npm run measure`: how much of the source the simulator executes, and how much it checks. */

import { availableParallelism } from 'node:os'
import { Command, InvalidArgumentError } from 'commander'
import { EXIT } from '../engine/report.ts'
import { type Case, corpus, type MeasuredCase, measure } from './corpus.ts'
import { printCoverage } from './coverage.ts'
import { allMutations, runMutations } from './mutate.ts'
import { sample } from './mutations.ts'

interface CorpusOptions {
  readonly seeds: number
  readonly cases?: readonly string[]
  readonly jobs: number
}

function positive(text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new InvalidArgumentError('It must be a positive integer.')
  return Number(text)
}

function parseCase(text: string): Case {
  const [source = '', seed] = text.split(':')
  return seed === undefined ? { source } : { source, seed: Number(seed) }
}

/** Returns the runs that pass. Any other makes the command fail. */
async function passingRuns({ seeds, cases, jobs }: CorpusOptions): Promise<MeasuredCase[]> {
  const runs = await measure(cases?.map(parseCase) ?? corpus(seeds), jobs)
  const passing = runs.filter(({ verdict }) => verdict === 'pass')
  console.log(`${passing.length} of ${runs.length} runs pass on the unchanged source`)
  if (passing.length < runs.length) process.exitCode = EXIT.safety
  return passing
}

const program = new Command('npm run measure --')
const subcommand = (name: string, description: string): Command =>
  program
    .command(name)
    .description(description)
    .option('--seeds <count>', 'seeds of each suite, besides all schedule files', positive, 2)
    .option('--cases <case...>', 'other runs instead, such as flare:7 or FILE.yaml')
    .option('--jobs <count>', 'threads', positive, availableParallelism())

subcommand('coverage', 'report the branch coverage of src/core and src/actors')
  .argument('[path...]', 'list the branches under these paths that no run took')
  .action(async (paths: string[], options: CorpusOptions) =>
    printCoverage(await passingRuns(options), paths),
  )

subcommand('mutants', 'run a random sample of generated mutants of src/core')
  .argument('[name...]', 'run these mutants of an earlier sample')
  .option('--count <count>', 'size of the sample', positive, 60)
  .option('--sample <seed>', 'seed of the sample', positive, 1)
  .option('--runs <count>', 'runs per mutant, at most', positive, 3)
  .action(
    async (
      names: string[],
      options: CorpusOptions & Record<'count' | 'sample' | 'runs', number>,
    ) => {
      const all = allMutations()
      const chosen =
        names.length === 0
          ? sample(all, options.sample, options.count)
          : names.map(
              (name) =>
                all.find((each) => each.name === name) ??
                program.error(`there is no mutant ${name}; its line may have changed`),
            )
      console.log(`${chosen.length} of ${all.length} mutants`)
      await runMutations(chosen, await passingRuns(options), options)
    },
  )

await program.parseAsync()
