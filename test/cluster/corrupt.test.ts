/**
 * A node whose files were corrupted while it was down reports the damage at startup and does not
 * serve.
 */

// @covers src/storage src/node/disk

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/client/connect.ts'
import { TestCluster } from '../support/cluster.ts'

const KEYS = 200
const VALUE_BYTES = 1000

describe('a node with a corrupt store', () => {
  let cluster: TestCluster
  const values = Array.from({ length: KEYS }, () => randomBytes(VALUE_BYTES))
  const large = randomBytes(4 * VALUE_BYTES)

  before(async () => {
    cluster = await TestCluster.start({ nodes: 1, sets: ['shards=0'] })
    await cluster.leader()
    const client = connect({ endpoints: cluster.endpoints })
    for (const [i, value] of values.entries()) {
      await client.kv.put(`key/${i}`, value)
      // Applied state is written to LevelDB at an age of 100 ms. Its log needs several batches.
      if (i < 3) await sleep(150)
    }
    await client.kv.put('large', large)
    client.close()
    await cluster.child(0).stop('SIGKILL')
    copy(cluster.node(0).data, join(cluster.directory, 'as-written'))
  })
  after(() => cluster?.stop())

  it('starts normally before the corruption', async () => {
    // The first start moves the segments into LevelDB, and the second flushes its log into tables.
    for (let start = 0; start < 2; start++) {
      await cluster.startNode(0)
      await cluster.leader()
      await cluster.child(0).stop()
    }
    assert.ok(files(cluster, '.ldb').length > 0)
    copy(cluster.node(0).data, join(cluster.directory, 'as-tables'))
  })

  for (const index of [0, KEYS / 2, KEYS - 1]) {
    it(`reports corruption in record ${index + 1} of ${KEYS}`, async () => {
      copy(join(cluster.directory, 'as-tables'), cluster.node(0).data)
      flip(files(cluster, '.ldb'), values[index] as Buffer)
      assert.match(await fatalError(cluster), /corrupt record under gchainfire\S+.*--rejoin/)
    })
  }

  it('reports corruption in a large value, and the loss of its file', async () => {
    copy(join(cluster.directory, 'as-tables'), cluster.node(0).data)
    const paths = files(cluster, '.seg').filter((path) => basename(path).startsWith('values'))
    flip(paths, large)
    assert.match(await fatalError(cluster), /corrupt record under gchainfire\S+.*--rejoin/)
    for (const path of paths) rmSync(path)
    assert.match(await fatalError(cluster), /values-\d+\.seg is missing.*--rejoin/)
  })

  for (const ending of ['.log', '.seg']) {
    it(`reports a damaged record in a ${ending} file`, async () => {
      copy(join(cluster.directory, 'as-written'), cluster.node(0).data)
      flip(files(cluster, ending), values[0] as Buffer)
      assert.match(await fatalError(cluster), RegExp(`\\d${ending} has a damaged record.*--rejoin`))
    })
  }
})

/** Starts the node and returns its only fatal error line. */
async function fatalError(cluster: TestCluster): Promise<string> {
  const child = cluster.launch(0)
  const { code } = await child.exit
  assert.notEqual(code, 0)
  const last = child.lines.filter((line) => /"fatal":true|^plasma: /.test(line))
  assert.equal(last.length, 1, child.output)
  return last[0] as string
}

function copy(from: string, to: string): void {
  rmSync(to, { recursive: true, force: true })
  cpSync(from, to, { recursive: true })
}

function files(cluster: TestCluster, end: string): string[] {
  const store = join(cluster.node(0).data, 'store')
  return readdirSync(store)
    .filter((name) => name.endsWith(end))
    .map((name) => join(store, name))
}

/** Flips one bit in the middle of every occurrence of `bytes`. */
function flip(paths: readonly string[], bytes: Buffer): void {
  let flipped = 0
  for (const file of paths) {
    const content = readFileSync(file)
    for (
      let index = content.indexOf(bytes);
      index !== -1;
      index = content.indexOf(bytes, index + 1)
    ) {
      content.writeUInt8(content.readUInt8(index + VALUE_BYTES / 2) ^ 1, index + VALUE_BYTES / 2)
      flipped++
    }
    writeFileSync(file, content)
  }
  assert.ok(flipped > 0, 'the bytes are on disk')
}
