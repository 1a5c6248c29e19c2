/** `npm run check`: the static checks. Each one is a command that can also be run by itself. */

import { spawnSync } from 'node:child_process'
import { existsSync, globSync } from 'node:fs'
import { join } from 'node:path'

export interface CheckResult {
  readonly name: string
  readonly passed: boolean
}

const ROOT = join(import.meta.dirname, '../..')
const SOURCE_DIRECTORIES = ['src', 'apps', 'sim', 'bench', 'test', 'examples', 'proto']
/** The nested projects compile `src/core` without Node's types, and the web pages with the DOM's. */
const PROJECTS = ['tsconfig.json', ...globSync('{src,sim}/**/tsconfig.json', { cwd: ROOT }).sort()]

const CHECKS: Readonly<Record<string, readonly [program: string, ...args: string[]]>> = {
  ...Object.fromEntries(PROJECTS.map((path) => [`types: ${path}`, ['tsc', '-p', path]])),
  'format and lint': ['biome', 'check', '--error-on-warnings', '.'],
  'import rules': ['depcruise', ...SOURCE_DIRECTORIES],
  'unused code': ['knip'],
  'files that only tests use': ['knip', '--production', '--include', 'files'],
  'generated code': ['node', 'proto/generate.ts', '--check'],
  'API reference': ['node', 'test/architecture/api-reference.ts', '--check'],
}

/** Runs every check and prints its result, with the command's output if it failed. */
export function runChecks(): CheckResult[] {
  return Object.entries(CHECKS).map(([name, [program, ...args]]) => {
    const start = performance.now()
    const { status, stdout, stderr, error } = spawnSync(
      join(ROOT, 'node_modules/.bin', program),
      args,
      { cwd: ROOT, encoding: 'utf8' },
    )
    const passed = status === 0
    const seconds = ((performance.now() - start) / 1000).toFixed(1)
    console.log(`${passed ? '✓' : '✗'} ${name} (${seconds} s)`)
    if (!passed) console.log((error?.message ?? stdout + stderr).trimEnd().replace(/^/gm, '    '))
    return { name, passed }
  })
}

if (import.meta.main) {
  if (!existsSync(join(ROOT, 'node_modules'))) throw new Error('run `npm ci` first')
  process.exitCode = runChecks().every((result) => result.passed) ? 0 : 1
}
