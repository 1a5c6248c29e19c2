/** Keeps the Markdown pages well-formed, and the references between them and the code current. */

import assert from 'node:assert/strict'
import { existsSync, globSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import manifest from '../../package.json' with { type: 'json' }
import { MUTANTS } from '../../sim/mutants/catalogue.ts'
import { checkConfig } from '../../src/node/config/load.ts'
import { headingsOf } from '../support/markdown.ts'
import { format } from '../support/services.ts'

const ROOT = join(import.meta.dirname, '../..')
const EXCLUDED = ['node_modules', 'dist', 'site', '**/data']
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8')
const paths = globSync('**/*.md', { cwd: ROOT, exclude: EXCLUDED })
const pages = paths.map((path) => ({
  path,
  prose: read(path).replace(/^```.*?^```$/gms, ''),
}))

const SOURCES =
  '{apps,bench,contrib,examples,generated,proto,sim,src,test}/**/*.{ts,js,json,yaml,proto,sh}'

/** `target` is relative to the repository, and may end with the anchor of a heading. */
function exists(target: string): boolean {
  const [path = '', anchor] = target.split('#')
  if (!existsSync(join(ROOT, path))) return false
  return anchor === undefined || headingsOf(read(path)).some((found) => found.anchor === anchor)
}

/**
 * Lists the references in `text` that lead nowhere. The first group of `pattern` is the reference.
 */
function missing(path: string, text: string, pattern: RegExp, resolve = (to: string) => to) {
  return [...text.matchAll(pattern)]
    .filter(([, target = '']) => !exists(resolve(target)))
    .map(([, target]) => `${path}: ${target}`)
}

test('every page has exactly one top-level heading', () => {
  assert.ok(paths.includes('README.md'))
  const invalid = pages.filter(({ prose }) => prose.match(/^# /gm)?.length !== 1)
  assert.deepEqual(
    invalid.map(({ path }) => path),
    [],
  )
})

test('every relative link has a target, and its anchor a heading', () => {
  const broken = pages.flatMap(({ path, prose }) =>
    missing(path, prose, /\]\(([\w./#-]+)\)/g, (target) =>
      target.startsWith('#') ? path + target : join(dirname(path), target),
    ),
  )
  assert.deepEqual(broken, [])
})

test('the table of contents lists every guide, concept and reference page', () => {
  const contents = read('docs/README.md')
  const listed = globSync('{concepts,guides,reference,internals}/**/*.md', {
    cwd: join(ROOT, 'docs'),
  })
  assert.deepEqual(
    listed.filter((path) => !contents.includes(`](${path})`)),
    [],
  )
})

test('the README, the CLI and the console describe Plasma as package.json does', () => {
  for (const path of ['README.md', 'src/cli/program.ts', 'src/api/admin/console/main.js']) {
    assert.ok(read(path).includes(manifest.description), path)
  }
})

test('every source path that a page names exists', () => {
  const pattern = /`((?:src|sim|test|bench|proto)\/[\w./-]+)`/g
  assert.deepEqual(
    pages.flatMap(({ path, prose }) => missing(path, prose, pattern)),
    [],
  )
})

test('every page and anchor that a source file names exists', () => {
  const sources = globSync(SOURCES, { cwd: ROOT, exclude: EXCLUDED })
  assert.ok(sources.includes('contrib/prometheus/alerts.yaml'))
  const pattern = /\b(docs\/[\w/-]+\.md(?:#[\w-]+)?)/g
  assert.deepEqual(
    sources.flatMap((path) => missing(path, read(path), pattern)),
    [],
  )
})

test('every mutant that the guarantees cite exists', () => {
  const lists = pages.flatMap(({ prose }) => prose.match(/Mutants:[^.]+/g) ?? [])
  const cited = lists.flatMap((list) => list.match(/(?<=`)[\w-]+(?=`)/g) ?? [])
  assert.ok(cited.length > 0)
  assert.deepEqual(
    cited.filter((name) => !MUTANTS.some((mutant) => mutant.name === name)),
    [],
  )
})

test('the node config in the deployment guide is valid', () => {
  const environment = { PLASMA_SECRET: 'a'.repeat(64) }
  const file = 'docs/guides/running-a-cluster.md'
  const [, text = ''] = /^```yaml\n([^`]*^node: .*?)^```$/ms.exec(read(file)) ?? []
  checkConfig({ format, file, text, environment, sets: [] })
})
