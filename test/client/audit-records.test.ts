/** A listing of an audit log that grows while it is read. */

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { AuditRecord } from '../../generated/proto/iam/v1/audit.ts'
import { connect } from '../../src/client/connect.ts'
import { auditRecords } from '../../src/client/iam/client.ts'
import { collect } from '../support/collect.ts'

const EMPTY = AuditRecord.decode(new Uint8Array())

/** Lists a log of 30 records, in pages of one. The first `growingPages` each add a record. */
function listGrowingLog(t: TestContext, growingPages: number) {
  const client = connect({ endpoints: ['127.0.0.1:1'] })
  t.after(() => client.close())
  let last = 30n
  client.iam.listAudit = async ({ node, from, newestFirst }) => {
    assert.ok(from < 10_000n, 'the listing does not end')
    const number = newestFirst ? last : from || 1n
    if (!newestFirst && number <= growingPages) last++
    const next = number < last ? number + 1n : 0n
    return { node, records: [{ ...EMPTY, number }], damaged: [], next }
  }
  const query = { node: 'n1', filter: {}, newestFirst: false }
  return collect(auditRecords(client.iam, query, assert.fail))
}

it('a listing includes the records that were appended or moved meanwhile', async (t) => {
  assert.equal((await listGrowingLog(t, 70)).length, 100)
})

it('a listing fails if the log keeps growing as fast as it is read', async (t) => {
  await assert.rejects(listGrowingLog(t, Number.POSITIVE_INFINITY), /the listing is incomplete/)
})
