/** Keeps the Markdown pages well-formed, and their references to the repository current. */

import assert from 'node:assert/strict'
import { existsSync, globSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { checkConfig } from '../../src/node/config/load.ts'

const ROOT = join(import.meta.dirname, '../..')
const paths = globSync('**/*.md', { cwd: ROOT, exclude: ['node_modules', 'dist', '**/data'] })
const pages = paths.map((path) => ({
  path,
  prose: readFileSync(join(ROOT, path), 'utf8').replace(/^```.*?^```$/gms, ''),
}))

/** Returns the matches of `pattern` whose first group is not a file or directory. */
function missing(pattern: RegExp, baseOf: (page: string) => string): string[] {
  return pages.flatMap(({ path, prose }) =>
    [...prose.matchAll(pattern)]
      .filter(([, target = '']) => !existsSync(join(ROOT, baseOf(path), target)))
      .map(([, target]) => `${path}: ${target}`),
  )
}

test('every page has exactly one top-level heading', () => {
  assert.ok(paths.includes('README.md'))
  const invalid = pages.filter(({ prose }) => prose.match(/^# /gm)?.length !== 1)
  assert.deepEqual(
    invalid.map(({ path }) => path),
    [],
  )
})

test('every relative link has a target', () => {
  assert.deepEqual(missing(/\]\(([\w./-]+)(?:#[^)]*)?\)/g, dirname), [])
})

test('every source path that a page names exists', () => {
  assert.deepEqual(
    missing(/`((?:src|sim|test|bench|proto)\/[\w./-]+)`/g, () => ''),
    [],
  )
})

test('the node config in the deployment guide is valid', () => {
  const environment = { PLASMA_SECRET: 'a'.repeat(64) }
  const file = 'docs/guides/running-a-cluster.md'
  const [, text = ''] = /^```yaml\n(.*?)^```$/ms.exec(readFileSync(join(ROOT, file), 'utf8')) ?? []
  checkConfig({ file, text, environment, sets: [] })
})
