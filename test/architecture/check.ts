/** `npm run check`: the static checks. Each one is a command that can also be run by itself. */

import { execFile } from 'node:child_process'
import { existsSync, globSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'

export interface CheckResult {
  readonly name: string
  /** The command's output if it failed, and otherwise undefined. */
  readonly error: string | undefined
}

const ROOT = join(import.meta.dirname, '../..')
const SOURCES = [
  'main.ts',
  'services.ts',
  'tools.ts',
  'src',
  'apps',
  'sim',
  'bench',
  'test',
  'examples',
  'proto',
]
/**
 * The nested projects compile `src/core` without Node's types, and the web pages with the DOM's.
 */
const PROJECTS = [
  'tsconfig.json',
  ...globSync('{src,sim,examples}/**/tsconfig.json', { cwd: ROOT }).sort(),
]

const CHECKS: Readonly<Record<string, readonly [program: string, ...args: string[]]>> = {
  ...Object.fromEntries(PROJECTS.map((path) => [`types: ${path}`, ['tsc', '-p', path]])),
  'format and lint': ['biome', 'check', '--error-on-warnings', '.'],
  'width of comments': ['node', 'test/architecture/comments.ts'],
  'import rules': ['depcruise', ...SOURCES],
  'unused code': ['knip'],
  'files that only tests use': ['knip', '--production', '--include', 'files'],
  'generated code': ['node', 'proto/generate.ts', '--check'],

  'test tiers': ['node', 'test/runner/check.ts'],
}

/**
 * Runs the checks, one per core at a time, and prints each result. It prints all the output of a
 * command that fails, and only the lines that begin with `warning: ` of a command that passes.
 */
export async function runChecks(checks = CHECKS): Promise<CheckResult[]> {
  const queue = Object.entries(checks)
  const results: CheckResult[] = []
  const runLane = async (): Promise<void> => {
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
      const [name, [program, ...args]] = next
      const start = performance.now()
      const { passed, output } = await run(join(ROOT, 'node_modules/.bin', program), args)
      const seconds = ((performance.now() - start) / 1000).toFixed(1)
      console.log(`${passed ? '✓' : '✗'} ${name} (${seconds} s)`)
      for (const line of output.trimEnd().split('\n'))
        if (!passed || line.startsWith('warning: ')) console.log(`    ${line}`)
      results.push({ name, error: passed ? undefined : output })
    }
  }
  await Promise.all(Array.from({ length: availableParallelism() }, runLane))
  return results
}

const run = (program: string, args: readonly string[]) =>
  new Promise<{ passed: boolean; output: string }>((resolve) =>
    execFile(program, args, { cwd: ROOT }, (error, stdout, stderr) =>
      resolve({ passed: error === null, output: stdout + stderr || (error?.message ?? '') }),
    ),
  )

if (import.meta.main) {
  if (!existsSync(join(ROOT, 'node_modules'))) throw new Error('run `npm ci` first')
  process.exitCode = (await runChecks()).every(({ error }) => error === undefined) ? 0 : 1
}
