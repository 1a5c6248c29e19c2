/** Runs the mutation sample on one small module, and on the lines that Git reports as changed. */

// @covers sim/mutants/{sources,thread*}.ts

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { changedLines } from '../runner/git.ts'
import { runProgram } from '../support/child.ts'
import { ROOT } from './files.ts'

async function sampleWith(test: string): Promise<string> {
  const args = ['mutants', 'src/base/heap.ts', '--count', '2', '--jobs', '1', '--tests', test]
  const options = { cwd: ROOT, timeoutMs: 120_000 }
  const { code, stdout, stderr } = await runProgram(
    process.execPath,
    ['test/measure/main.ts', ...args],
    options,
  )
  assert.equal(code, 0, stderr)
  return stdout
}

it("a module's own test catches its mutants, and another leaves them as survivors", async () => {
  assert.equal(await sampleWith('test/base/heap.test.ts'), '2 of 2 mutants caught, 100.0 %\n')
  assert.match(
    await sampleWith('test/base/fifo.test.ts'),
    /^(src\/base\/heap\.ts:\d+ \w+ survived: no trial executes it\n {2}- .*\n {2}\+ .*\n){2}0 of 2 /,
  )
})

it('takes the lines that were changed or added, and all of a new file', (t) => {
  const root = mkdtempSync(join(tmpdir(), 'plasma-lines-'))
  t.after(() => rmSync(root, { recursive: true }))
  const git = (...args: string[]) =>
    execFileSync('git', ['-c', 'user.name=a', '-c', 'user.email=a@b', ...args], { cwd: root })
  const write = (file: string, lines: string) =>
    writeFileSync(join(root, file), `${[...lines].join('\n')}\n`)
  write('old.ts', 'abcdef')
  git('init', '-q')
  git('add', '.')
  git('commit', '-qm', 'first')
  write('old.ts', 'aBcefGH')
  write('new.ts', 'ab')
  const lines = [1, 2, 3, 4, 5, 6, 7]
  assert.deepEqual(lines.filter(changedLines(root, 'HEAD', 'old.ts')), [2, 6, 7])
  assert.deepEqual(lines.filter(changedLines(root, 'HEAD', 'new.ts')), lines)
})
