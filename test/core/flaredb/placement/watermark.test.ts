/** How the watermarks of regions combine. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { keyBytes } from '../../../../src/base/bytes.ts'
import { ClusterState } from '../../../../src/core/flaredb/placement/cluster-state.ts'
import { clusterWatermark } from '../../../../src/core/flaredb/placement/watermark.ts'
import { namespaceId, regionId } from '../../../../src/core/flaredb/region/types.ts'
import { mergedWatermarks } from '../../../../src/core/flaredb/region/watermarks.ts'

const low = (timeMs: number, reason = '') => ({ timeMs, reason })

test('a merge keeps the lower watermark and the higher floors', () => {
  const [a, b] = [
    { low: low(5, 'a'), floors: [1, 9] },
    { low: low(7), floors: [2, 3, 4] },
  ]
  for (const merged of [mergedWatermarks(a, b), mergedWatermarks(b, a)])
    assert.deepEqual(merged, { low: a.low, floors: [2, 9, 4] })
  assert.deepEqual(mergedWatermarks(undefined, a), { low: low(0), floors: a.floors })
  assert.equal(mergedWatermarks(undefined, undefined), undefined)
})

test('the cluster has no watermark unless every key has a report for its present region', () => {
  const cluster = new ClusterState()
  const namespace = namespaceId(0)
  const put = (n: number, from: string, to: string, version = 1) => {
    const [id, epoch] = [regionId(n), { version, confVer: 1 }]
    const value = { id, namespace, from: keyBytes(from), to: keyBytes(to), epoch, peers: [] }
    cluster.put({ type: 'region', id, value })
  }
  const report = (n: number, ...args: Parameters<typeof low>) =>
    cluster.regions.put({
      ...(cluster.regions.get(regionId(n)) ?? assert.fail()),
      low: low(...args),
    })
  const watermark = () => clusterWatermark(cluster.regions.inNamespace(namespace))
  put(1, '', 'm')
  report(1, 7)
  assert.deepEqual(watermark(), low(0, 'some keys have no region'))
  put(2, 'm', '')
  assert.deepEqual(watermark(), low(0, 'region 2: it has no leader'))
  report(2, 5, 'a message')
  put(2, 'm', '')
  assert.deepEqual(watermark(), low(5, 'region 2: a message'))
  put(1, '', 'm', 2)
  assert.equal(watermark().timeMs, 0)
})
