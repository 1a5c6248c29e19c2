/** What the driver tells operators about a watermark that stands still. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Watermark } from '../../../../src/actors/flaredb/placement-driver/watermark.ts'
import { keyBytes } from '../../../../src/base/bytes.ts'
import { NOOP_METER } from '../../../../src/base/ports.ts'
import { ClusterState } from '../../../../src/core/flaredb/placement/cluster-state.ts'
import { RESERVED_NAMESPACE } from '../../../../src/core/flaredb/region/reserved-namespace.ts'
import { regionId } from '../../../../src/core/flaredb/region/types.ts'

const HOUR_MS = 3_600_000

test('its age counts from the last report, and it is stalled after a day', (t) => {
  const cluster = new ClusterState()
  t.mock.method(cluster, 'namespaceOf', () => RESERVED_NAMESPACE)
  const id = regionId(1)
  const renew = (version: number) => {
    const range = { namespace: RESERVED_NAMESPACE.id, from: keyBytes(''), to: keyBytes('') }
    const value = { id, ...range, epoch: { version, confVer: 1 }, peers: [] }
    cluster.put({ type: 'region', id, value })
  }
  let hours = Number.NaN
  const gauge = (_: string, seconds: number) => {
    hours = seconds / 3600
  }
  const context = { wallMs: 0, meter: { ...NOOP_METER, gauge } }
  const watermark = new Watermark({ cluster, context })
  const at = (hour: number) => {
    context.wallMs = hour * HOUR_MS
    watermark.tick()
    return [hours, watermark.stalled?.reason]
  }

  renew(1)
  assert.deepEqual(at(100), [0, undefined])
  assert.deepEqual(at(124), [24, 'region 1: it has no leader'])
  const low = { timeMs: 120 * HOUR_MS, reason: 'a message' }
  cluster.regions.put({ ...(cluster.regions.get(id) ?? assert.fail()), low })
  assert.deepEqual(at(143), [23, undefined])
  assert.deepEqual(at(144), [24, 'region 1: a message'])
  renew(2)
  assert.deepEqual(at(145), [25, 'region 1: it has no leader'])
  watermark.stop()
  assert.equal(hours, 0)
})
