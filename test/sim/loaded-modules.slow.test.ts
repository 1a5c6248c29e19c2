/**
 * Checks that the simulator runs the production code: it must load every module that a node loads
 * from the shared layers.
 */

// @covers src/actors/tree.ts src/node/*.ts sim/engine/world

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { it } from 'node:test'
import { promisify } from 'node:util'
import { build } from 'esbuild'

const ROOT = join(import.meta.dirname, '../..')

const SHARED = ['src/core', 'src/actors', 'src/storage', 'src/runtime']
/** Platform adapters that the simulator replaces, and code that its workloads do not call. */
const REPLACED = [
  'src/storage/level/',
  'src/runtime/threads/',
  // Only the handshake of a real node that joins calls it.
  'src/core/membership/program.ts',
  // This actor hands over the log and the CPU profiles of a real process.
  'src/actors/diagnostics/actor.ts',
  // Only a deployment calls it.
  'src/durable/actors/code/check.ts',
  // Its effects need a node's router. `jobs.test.ts` simulates it with fakes of those.
  'src/durable/actors/bulk/job.ts',
]
const NODE_ENTRIES = ['src/node/start.ts', 'src/node/worker.ts', 'src/durable/node/thread.ts']

/** Prints the files of this repository that a seed loads. */
const LOAD_HOOK_SOURCE = `
  import { registerHooks } from 'node:module'
  registerHooks({
    load(url, context, next) {
      if (url.startsWith('file:') && !url.includes('node_modules')) console.log('loads ' + url)
      return next(url, context)
    },
  })`

async function loadedBySimulator(): Promise<Set<string>> {
  const hook = `data:text/javascript,${encodeURIComponent(LOAD_HOOK_SOURCE)}`
  const args = ['--import', hook, join(ROOT, 'sim/seed.ts'), '1', 'chainfire', '60']
  const { stdout } = await promisify(execFile)(process.execPath, args)
  const files = stdout.split('\n').filter((line) => line.startsWith('loads '))
  return new Set(
    files.map((line) => decodeURIComponent(new URL(line.slice(6)).pathname).slice(ROOT.length + 1)),
  )
}

/** The source files that a node's entry points import at run time, directly or not. */
async function loadedByNode(): Promise<string[]> {
  const { metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints: NODE_ENTRIES,
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    outdir: 'dist',
    write: false,
    metafile: true,
  })
  return Object.keys(metafile.inputs)
}

it('loads every shared file that a node loads', async () => {
  const simulator = await loadedBySimulator()
  const shared = (await loadedByNode()).filter(
    (path) =>
      SHARED.some((folder) => path.startsWith(`${folder}/`)) &&
      !REPLACED.some((folder) => path.startsWith(folder)),
  )
  assert.ok(shared.length > 100, `${shared.length} files are shared`)
  assert.deepEqual(
    shared.filter((path) => !simulator.has(path)),
    [],
  )
})
