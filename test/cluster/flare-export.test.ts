/** `export`, `import` and bad input against a real node. */

// @covers src/cli/flaredb

import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { connect, type FlareClient } from '../../src/client/flaredb/index.ts'
import { runProgram } from '../support/child.ts'
import { TestCluster } from '../support/cluster.ts'
import { FLAREDB } from '../support/program.ts'

describe('FlareDB export and import', { timeout: 120_000 }, () => {
  let cluster: TestCluster
  let db: FlareClient
  before(async () => {
    cluster = await TestCluster.start({ nodes: 1 })
    db = connect({ endpoints: cluster.endpoints, timeoutMs: 30_000 })
    await db.namespace().put('lasting', Uint8Array.of(0xff, 0))
  })
  after(async () => {
    db.close()
    await cluster.stop()
  })

  const flaredb = (args: string, input = '') =>
    runProgram(process.execPath, [FLAREDB, ...args.split(' ')], {
      env: { PLASMA_ENDPOINTS: cluster.endpoints.join(), NO_COLOR: '1' },
      input,
    })

  it('export and import preserve bytes and expiry, from strong to eventual and back', async () => {
    await db.namespace().put(new Uint8Array(8192).fill(0xfe), '\ufeff\r\n', { ttlMs: 3_600_000 })
    const { stdout: original } = await flaredb('export')
    assert.match(original, /^\{"key":"lasting","value64":"\/wA="\}\n.*"expires":"[^"]+Z"\}\n$/)
    const expired = '{"key":"gone","value":"","expires":"2001-01-01T00:00:00Z"}\n'
    for (const mode of ['eventual', 'strong'] as const) {
      await db.admin.createNamespace(mode, mode)
      const result = await flaredb(`import - --format jsonl --json -n ${mode}`, original + expired)
      assert.match(result.stdout, /"rows":2,"expired":1,/, result.stderr)
      assert.equal((await flaredb(`export -n ${mode}`)).stdout, original)
    }
  })

  it('a failed export keeps the previous file', async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'plasma-export-'))
    t.after(() => rmSync(directory, { recursive: true }))
    const file = join(directory, 'backup.jsonl')
    assert.equal((await flaredb(`export ${file}`)).code, 0)
    assert.match((await flaredb(`export ${file} -n mistyped`)).stderr, /no namespace mistyped/)
    assert.match(readFileSync(file, 'utf8'), /"key":"lasting"/)
    assert.deepEqual(readdirSync(directory), ['backup.jsonl'])
  })

  it('invalid input prints a one-line error and writes nothing', async () => {
    for (const [args, input, expected] of [
      ['put unsent caf\ufffd', '', /argument \d is not valid UTF-8/],
      ['txn', '{"key":"unsent","value":"1","expct":"1"}', /line 1: unknown field "expct"/],
      [
        'batch',
        '{"key":"unsent","value":1}\n'.repeat(2),
        /line 2: duplicate key, first written on line 1/,
      ],
      ['export /no/such/directory', '', /cannot write/],
    ] as const) {
      const { code, stderr } = await flaredb(args, input)
      assert.deepEqual([code, stderr.trimEnd().split('\n').length], [1, 1], stderr)
      assert.match(stderr, expected)
    }
    assert.equal(await db.namespace().get('unsent'), undefined)
  })
})
