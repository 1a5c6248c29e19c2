import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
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
