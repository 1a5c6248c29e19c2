/** A lane returns a frame's buffer to the pool only after the stream has copied it. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { acquireBuffer } from '../../src/base/buffer-pool.ts'
import { allConnected, openCluster, type SwarmNode } from './swarm-nodes.ts'

const FRAMES = 20

test('frames in pooled buffers arrive unchanged', async (t) => {
  const [a, b] = (await openCluster(2)) as [SwarmNode, SwarmNode]
  t.after(() => Promise.all([a.links.close(), b.links.close()]))
  await allConnected([a, b])
  const sent = Array.from({ length: FRAMES }, (_, i) => i)
  for (const i of sent) assert.ok(a.links.send(b.name, 'raft', acquireBuffer(30_000).fill(i)))
  await b.recorder.until(() => b.recorder.frames.length === FRAMES, 'all frames')
  const contents = b.recorder.frames.flatMap(({ frame }) => [...new Set(frame)])
  assert.deepEqual(contents, sent)
})
