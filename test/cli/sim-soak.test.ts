/** `plasma sim soak`. */

// @covers sim/real

import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { runProgram } from '../support/child.ts'
import { PLASMA } from '../support/program.ts'

const soak = (...args: string[]) =>
  runProgram(process.execPath, [PLASMA, 'sim', 'soak', ...args], { timeoutMs: 600_000 })

/** Only a run that has failed leaves one. */
function endOfLog(out: string): string {
  const file = join(out, 'soak-nodes.log')
  return existsSync(file) ? readFileSync(file, 'utf8').split('\n').slice(-150).join('\n') : ''
}

it('applies every kind of fault, and draws the resources', async (t) => {
  const out = mkdtempSync(join(tmpdir(), 'plasma-soak-'))
  t.after(() => rmSync(out, { recursive: true, force: true }))
  const { code, stdout, stderr } = await soak('--for', '20s', '--seed', '1', '--out', out)
  const [violations = 'the soak test has failed'] = /^violations:.*/ms.exec(stderr) ?? []
  assert.equal(code, 0, `${violations}\n${stderr}\n${endOfLog(out)}`)
  assert.equal(
    Object.keys(JSON.parse(stdout).faults).sort().join(' '),
    'backup crash crash-actors deploy full-disk join kill-actors kill-worker lease-expiry partition pause reload remove replace',
  )
  assert.deepEqual(readdirSync(out), ['soak.json', 'soak.svg'])
  const picture = readFileSync(join(out, 'soak.svg'), 'utf8')
  for (const word of ['Disk', 'memory', 'descriptors', 'p99'])
    assert.ok(picture.includes(word), word)
})

it('rejects a time without a unit', async () => {
  const { code, stderr } = await soak('--for', '60')
  assert.equal(code, 5)
  assert.match(stderr, /Give a time from 10s to 6h/)
})
