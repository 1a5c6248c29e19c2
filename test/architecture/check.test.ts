/** Tests what `npm run check` prints of each check's output. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { runChecks } from './check.ts'

async function runCheck(exitCode: number) {
  const script = `console.log('noise'); console.error('warning: heavy'); process.exitCode = ${exitCode}`
  const [result] = await runChecks({ example: ['node', '-e', script] })
  return result?.error
}

for (const [name, exitCode, printed, error] of [
  ['only the warnings of a check that passes', 0, ['    warning: heavy'], undefined],
  [
    'all the output of a check that fails',
    1,
    ['    noise', '    warning: heavy'],
    'noise\nwarning: heavy\n',
  ],
] as const) {
  it(`prints ${name}`, async (t) => {
    const log = t.mock.method(console, 'log', () => {})
    assert.equal(await runCheck(exitCode), error)
    assert.deepEqual(
      log.mock.calls.slice(1).flatMap((call) => call.arguments),
      printed,
    )
  })
}
