/** `npm test -- --changed`, on a small repository and on this one. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, describe, it } from 'node:test'
import { changedSince } from './git.ts'
import { UNNAMED, UNUSED } from './graph.ts'
import { selectTests } from './select.ts'

/** Writes the files into a new repository, and commits them on `main`. */
function repositoryOf(files: Record<string, string>) {
  const root = mkdtempSync(join(tmpdir(), 'plasma-changed-'))
  after(() => rmSync(root, { recursive: true }))
  const identity = ['-c', 'user.name=a', '-c', 'user.email=a@b', '-c', 'commit.gpgsign=false']
  const git = (command: string) =>
    execFileSync('git', [...identity, ...command.split(' ')], { cwd: root, stdio: 'pipe' })
  const write = (path: string, text = path) => {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text)
  }
  for (const [path, text] of Object.entries(files)) write(path, text)
  for (const command of ['init -b main', 'add .', 'commit -m first']) git(command)
  return { root, git, write }
}

it('finds committed, staged, unstaged and untracked changes since the merge base', () => {
  const { root, git, write } = repositoryOf({ '.gitignore': '*.log', a: 'a', b: 'b', c: 'c' })
  git('branch work')
  write('theirs')
  for (const command of ['add .', 'commit -m main', 'switch work', 'mv a moved', 'commit -m work'])
    git(command)
  git('rm b')
  for (const path of ['c', 'né w', 'ignored.log']) write(path, 'changed')
  assert.deepEqual(changedSince(root, 'main'), ['a', 'b', 'c', 'moved', 'né w'])
  assert.throws(() => changedSince(root, 'mian'), /there is no commit mian/)
})

describe('a change', () => {
  const TESTS = {
    imports: "import { type A } from '../src/a.ts'",
    types: "import type { A } from '../src/a.ts'",
    exports: "await import('plasma-cluster/workflows')",
    spawns: "fork(new URL('../src/worker.ts', import.meta.url))",
    lists: "readdirSync(join(import.meta.dirname, '../proto'))",
    globs: "globSync('examples/*/*.yaml', { cwd: PACKAGE_ROOT })",
    fills: `read(\`$\{PACKAGE_ROOT}/contrib/$\{name}.json\`)`,
    guide: "codeBlocks('http.md#events', 'ts')",
    mentions: "// import.meta.url\nconsole.log('src/a.ts')",
  }
  const pathOf = (name: string) => `test/${name}.test.ts`
  const { root } = repositoryOf({
    ...Object.fromEntries(Object.entries(TESTS).map(([name, text]) => [pathOf(name), text])),
    'src/a.ts': "import './shared.ts'",
    'src/worker.ts': "import './shared.ts'",
    'src/shared.ts': '',
    'src/workflows/index.ts': '',
    'test/run.ts': "import './parts.ts'",
    'test/parts.ts': '',
  })
  const all = Object.keys(TESTS)
  const CASES: Record<string, string[]> = {
    'src/a.ts': ['imports'],
    'src/shared.ts': ['imports', 'spawns'],
    'src/workflows/index.ts': ['exports'],
    'test/types.test.ts': ['types'],
    'proto/deleted/a.proto': ['lists'],
    'examples/a/n1.yaml': ['globs'],
    'contrib/a.json': ['fills'],
    'docs/guides/http.md': ['guide'],
    'docs/glossary.md': [],
    'test/parts.ts': all,
    'package.json': all,
    'test/unknown.bin': all,
  }
  for (const [file, expected] of Object.entries(CASES)) {
    it(`of ${file} selects ${expected === all ? 'all' : expected.join(', ') || 'nothing'}`, async () => {
      const { tests } = await selectTests(root, [file], all.map(pathOf))
      assert.deepEqual(tests, expected.map(pathOf))
    })
  }

  it('that breaks an import selects all', async () => {
    const broken = repositoryOf({ 'src/a.ts': "import './deleted.ts'" })
    const { tests, reasons } = await selectTests(broken.root, ['src/deleted.ts'], ['a', 'b'])
    assert.deepEqual(tests, ['a', 'b'])
    assert.match(reasons.join(), /deleted\.ts/)
  })
})

describe('this repository', () => {
  const root = join(import.meta.dirname, '../..')

  it('has the modules and strings that the exceptions name', () => {
    for (const module of Object.keys({ ...UNNAMED, ...UNUSED })) {
      const source = readFileSync(join(root, module), 'utf8')
      for (const text of UNUSED[module] ?? []) assert.ok(source.includes(`'${text}'`), module)
    }
  })
})
