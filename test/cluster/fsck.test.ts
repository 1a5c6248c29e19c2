/**
 * `flaredb fsck` on three processes: when healthy, with a corrupt replica, and with a node down.
 */

// @covers src/cli/flaredb/fsck.ts src/actors/flaredb/region/consistency-check.ts src/core/flaredb/region/digest.ts

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { globSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { connect, type FlareClient } from '../../src/client/flaredb/index.ts'
import { runProgram } from '../support/child.ts'
import { TestCluster } from '../support/cluster.ts'
import { FLAREDB } from '../support/program.ts'

const VICTIM = 'the-victim'
/** The value is large enough to be kept in a file of values, where it appears verbatim. */
const VALUE = randomBytes(3000)

interface Line {
  readonly region: string
  readonly replica: string
  readonly hash: string
  readonly verdict: string
  readonly text?: string
}

describe('fsck on three nodes', { timeout: 120_000 }, () => {
  let cluster: TestCluster
  let client: FlareClient

  before(async () => {
    cluster = await TestCluster.start()
    client = connect({ endpoints: cluster.endpoints })
    await client.namespace().put('first', '1', { timeoutMs: 30_000 })
    for (let i = 0; i < 200; i++) await client.namespace().put(`key-${i}`, randomBytes(200))
    await client.namespace().put(VICTIM, VALUE)
  })
  after(async () => {
    client.close()
    await cluster.stop()
  })

  const fsck = (...args: readonly string[]) =>
    runProgram(process.execPath, [FLAREDB, 'fsck', ...args], {
      env: { PLASMA_ENDPOINTS: cluster.endpoints.slice(0, 1).join(','), NO_COLOR: '1' },
    })

  async function lines(): Promise<{
    readonly code: number | null
    readonly lines: readonly Line[]
  }> {
    const { code, stdout, stderr } = await fsck('--json')
    const report = stdout.split('\n').filter((line) => line !== '')
    assert.ok(report.length > 0, stderr)
    return { code, lines: report.map((line) => JSON.parse(line) as Line) }
  }

  it('passes with exit code 0 during concurrent writes', async () => {
    let writing = true
    const writer = (async () => {
      for (let i = 0; writing; i++) await client.namespace().put(`key-${i % 200}`, `${i}`)
    })()
    const { code, stdout, stderr } = await fsck()
    writing = false
    await writer
    assert.equal(code, 0, stdout + stderr)
    assert.equal(stdout.match(/ ok +$/gm)?.length, 3, stdout)
    assert.match(stdout, /3 replicas of 1 region compared: all consistent/)
  })

  it('reports the region and node of a flipped byte with exit code 6, and the cluster keeps serving', async () => {
    const victim = await follower()
    await cluster.child(victim).stop()
    flip(join(cluster.node(victim).data))
    await cluster.startNode(victim)
    let found = await lines()
    // Exit code 5: the restarted node is not reachable yet.
    for (let tries = 1; found.code === 5 && tries < 10; tries++) found = await lines()
    const { code, lines: report } = found
    assert.equal(code, 6, JSON.stringify(report))
    const bad = report.filter(({ verdict }) => verdict !== 'ok')
    assert.deepEqual(
      bad.map(({ region, replica, verdict }) => [region, replica, verdict]),
      [['1', cluster.node(victim).name, 'corrupt']],
    )
    assert.match(bad[0]?.text ?? '', /the-victim.*the checksum differs/)
    await client.namespace().put('after', '1')
  })

  it('reports a stopped node as unreachable, with a non-zero exit code', async () => {
    const stopped = await follower()
    await cluster.kill(stopped)
    const { code, lines: report } = await lines()
    const { name } = cluster.node(stopped)
    assert.equal(report.find(({ replica }) => replica === name)?.verdict, 'unreachable')
    assert.ok(code === 5 || code === 6, `code ${code}`)
  })

  /** Returns a node that is neither the command's endpoint nor the region's leader. */
  async function follower(): Promise<number> {
    for (;;) {
      for await (const { leader } of client.admin.regions('default')) {
        const found = [2, 1].find((i) => cluster.node(i).name !== leader)
        if (leader !== '' && found !== undefined) return found
      }
    }
  }
})

/** Corrupts the victim's value in its file. The copy in the Raft log stays intact. */
function flip(directory: string): void {
  for (const file of globSync(join(directory, 'store', 'versions-*.seg'))) {
    const bytes = readFileSync(file)
    const offset = bytes.indexOf(VALUE)
    if (offset === -1) continue
    bytes[offset + 1000] = (bytes[offset + 1000] as number) ^ 0x10
    writeFileSync(file, bytes)
    return
  }
  assert.fail(`no file in ${directory} holds the value`)
}
