/**
 * Bulk load with `flaredb load`: regions split automatically and spread over nodes and shards, and
 * a scan returns every key once.
 */

// @covers placement src/cli/flaredb/{load,batch}.ts

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createWriteStream } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { FlareCluster } from '../support/flare-cluster.ts'
import { IS_FULL_TIER } from '../support/tier.ts'

const ROWS = IS_FULL_TIER ? 2_000_000 : 30_000
const REGION_MIB = IS_FULL_TIER ? 64 : 1
const VALUE = 'v'.repeat(256)
/** Minimum number of regions that the data must split into. */
const REGIONS = IS_FULL_TIER ? 6 : 4

describe('a bulk load', { timeout: IS_FULL_TIER ? 1_800_000 : 240_000 }, () => {
  let cluster: FlareCluster

  before(async () => {
    cluster = await FlareCluster.start({ regionMiB: REGION_MIB })
  })
  after(async () => {
    await cluster?.stop()
  })

  it('completes and reports the row count', async (t) => {
    const file = join(cluster.nodes.directory, 'rows.csv')
    await writeRows(file)
    const startMs = performance.now()
    const { code, stderr, stdout } = await cluster.flaredb('load', file)
    assert.equal(code, 0, stderr)
    assert.match(stdout + stderr, new RegExp(`${ROWS.toLocaleString('en')}|${ROWS}`))
    const seconds = (performance.now() - startMs) / 1000
    t.diagnostic(`${ROWS} rows in ${seconds.toFixed(1)} s: ${Math.round(ROWS / seconds)} rows/s`)
  })

  it('splits into regions that are spread over nodes and shards', async (t) => {
    const names = cluster.nodes.nodes.map(({ name }) => name)
    const leaderCount = (name: string, regions: readonly { readonly leader: string }[]): number =>
      regions.filter(({ leader }) => leader === name).length
    const regions = await cluster.waitForRegions('regions are not spread', (current) => {
      const counts = names.map((name) => leaderCount(name, current))
      return current.length >= REGIONS && Math.max(...counts) - Math.min(...counts) <= 2
    })
    for (const node of names.keys()) {
      const { shards = [] } = (await cluster.nodes.status(node)) ?? {}
      const hosting = shards.filter(({ regions: { peers } }) => peers > 0)
      assert.ok(hosting.length > 1, `one shard of ${names[node]} hosts all regions`)
    }
    const counts = names.map((name) => `${name} leads ${leaderCount(name, regions)}`)
    t.diagnostic(`${regions.length} regions: ${counts.join(', ')}`)
  })

  it('is returned by a scan in order, each key once', async () => {
    let number = 0
    const options = { prefix: 'load/', limit: 10_000, keysOnly: true }
    for await (const { key } of cluster.db.namespace().scan(options)) {
      assert.equal(Buffer.from(key).toString(), keyOf(number))
      number++
    }
    assert.equal(number, ROWS)
  })
})

const keyOf = (number: number): string => `load/${String(number).padStart(8, '0')}`

async function writeRows(file: string): Promise<void> {
  const out = createWriteStream(file)
  out.write('key,value\n')
  for (let number = 0; number < ROWS; number++) {
    if (!out.write(`${keyOf(number)},${VALUE}\n`)) await once(out, 'drain')
  }
  out.end()
  await once(out, 'finish')
}
