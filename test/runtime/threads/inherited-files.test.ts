import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'

const MODULE = import.meta.resolve('../../../src/runtime/threads/inherited-files.ts')

test('closes inherited files, directories and sockets, but not those passed on purpose', (t) => {
  const [file, directory] = [
    openSync(import.meta.filename, 'r'),
    openSync(import.meta.dirname, 'r'),
  ]
  t.after(() => [file, directory].map((fd) => closeSync(fd)))
  const given: Record<number, number | 'pipe'> = {
    ...{ 1: 'pipe', 2: 'pipe', 3: 'pipe', 4: 'pipe', 5: file },
    ...{ 6: file, 7: directory, 60: file, 61: 'pipe' },
  }
  const script = `import { existsSync } from 'node:fs'
    import { closeInheritedFiles } from '${MODULE}'
    const open = () => [${Object.keys(given)}].filter((fd) => existsSync('/proc/self/fd/' + fd))
    const before = open()
    closeInheritedFiles()
    console.log(JSON.stringify([before, open()]))`
  const { stdout, stderr, status } = spawnSync(
    process.execPath,
    ['--input-type=module', '-e', script],
    {
      stdio: Array.from({ length: 62 }, (_, fd) => given[fd] ?? 'ignore'),
      encoding: 'utf8',
    },
  )
  assert.equal(status, 0, stderr)
  assert.deepEqual(JSON.parse(stdout), [Object.keys(given).map(Number), [1, 2, 3, 4, 5]])
})

test("keeps the process's own files open, so that V8 can go on writing its map for perf", (t) => {
  const cwd = mkdtempSync(join(tmpdir(), 'plasma-perf-'))
  const script = `import { openSync, writeSync } from 'node:fs'
    import { closeInheritedFiles } from '${MODULE}'
    const own = openSync('own.txt', 'w')
    closeInheritedFiles()
    function compiledAfterClosing() { writeSync(own, 'still open') }
    compiledAfterClosing()`
  const flags = ['--perf-basic-prof', '--interpreted-frames-native-stack', '--input-type=module']
  const { pid, stderr, status } = spawnSync(process.execPath, [...flags, '-e', script], {
    cwd,
    encoding: 'utf8',
  })
  const map = `/tmp/perf-${pid}.map`
  t.after(() => [cwd, map].map((path) => rmSync(path, { recursive: true, force: true })))
  assert.equal(status, 0, stderr)
  assert.equal(readFileSync(join(cwd, 'own.txt'), 'utf8'), 'still open')
  assert.ok(
    readFileSync(map, 'utf8').includes('compiledAfterClosing'),
    'the map names the function',
  )
})
