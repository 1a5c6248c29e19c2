/** Selects the test files that changes can affect. In doubt, it selects all. */

import { existsSync } from 'node:fs'
import { join, matchesGlob } from 'node:path'
import { filesOf } from './git.ts'
import { type Graph, importsOf, isModule, withPaths } from './graph.ts'

export interface Selection {
  readonly tests: string[]
  /** A line for each changed file, or for the one that selects all tests. */
  readonly reasons: string[]
}

/** Every test runs with these, and with what they import. */
const RUNNER = ['test/run.ts', 'test/batch.ts', 'test/support/property-seed.ts', 'bin/imports.js']

/** Besides modules, the files whose readers are in the graph. */
const PLACED = [
  '**/*.md',
  '{contrib,docs,examples,proto}/**',
  'sim/**/schedules/**',
  '{sim/engine/html/page,src/api/admin/console}/*',
  'test/**/*.{py,sh}',
  'test/{core/raft/scenarios,formats/dump,releases/*}/*',
]

export async function selectTests(
  root: string,
  changed: readonly string[],
  tests: readonly string[],
): Promise<Selection> {
  const all = (reason: string): Selection => ({ tests: [...tests], reasons: [`all: ${reason}`] })
  const unplaced = changed.find((file) => !isPlaced(file))
  if (unplaced !== undefined) return all(`any test may depend on ${unplaced}`)

  const files = [...new Set([...filesOf(root), ...changed])]
  const modules = files.filter((file) => isModule(file) && existsSync(join(root, file)))
  const imports = await importsOf(root, modules).catch((error: Error) => error)
  if (imports instanceof Error) return all(`the imports are unknown. ${imports.message}`)
  const runner = reachable(imports, RUNNER)
  const shared = changed.find((file) => runner.has(file))
  if (shared !== undefined) return all(`the runner loads ${shared}`)

  const users = reversed(withPaths(root, imports, files))
  const affectedBy = (some: readonly string[]): string[] => {
    const affected = reachable(users, some)
    return tests.filter((test) => affected.has(test))
  }
  const reasons = changed.map((file) => `${affectedBy([file]).length} depend on ${file}`)
  return { tests: affectedBy(changed), reasons }
}

const isPlaced = (file: string): boolean =>
  isModule(file) || PLACED.some((pattern) => matchesGlob(file, pattern))

function reachable(graph: Graph, from: readonly string[]): Set<string> {
  const found = new Set(from)
  for (const file of found) for (const next of graph.get(file) ?? []) found.add(next)
  return found
}

function reversed(graph: Graph): Graph {
  const users = new Map<string, string[]>()
  for (const [module, used] of graph) {
    for (const file of used) users.get(file)?.push(module) ?? users.set(file, [module])
  }
  return users
}
