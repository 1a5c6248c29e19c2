/**
 * Lease keep-alive workload. Each lease has its own stream, which sends the next request as soon as
 * a response arrives.
 */

import {
  LeaseGrantResponse,
  LeaseKeepAliveResponse,
} from '../../src/rpc/proto/etcdserverpb/lease.ts'
import { grantFrame, keepAliveFrame } from '../frames.ts'
import { type Http2Client, headerBlock } from './http2-client.ts'
import { type ConnectionSpec, type StreamingResult, StreamingRun } from './streaming-run.ts'

export interface KeepAliveJob extends ConnectionSpec {
  readonly kind: 'keep-alive'
  readonly count: number
}

const GRANT = headerBlock('/etcdserverpb.Lease/LeaseGrant')
const KEEP_ALIVE = headerBlock('/etcdserverpb.Lease/LeaseKeepAlive')
const LEASE_SECONDS = 600

export async function keepAlive(job: KeepAliveJob): Promise<StreamingResult> {
  const run = new StreamingRun()
  const clients = await run.connect(job)
  const holders = clients.flatMap((client) => Array.from({ length: job.streams }, () => client))
  const ids = await Promise.all(holders.map(grant))
  let started = 0
  let kept = 0

  const hold = (client: Http2Client, id: bigint): (() => void) => {
    const frame = keepAliveFrame(id)
    let sinceMs = 0
    const renew = (): void => {
      if (started++ >= job.count) return
      sinceMs = performance.now()
      send(frame)
    }
    // Compare the bytes after the header, since decoding would cost more than the server's work.
    const renewed = { header: undefined, ID: id, TTL: BigInt(LEASE_SECONDS) }
    const expected = LeaseKeepAliveResponse.encode(renewed).finish()
    const send = client.openStream(KEEP_ALIVE, (message) => {
      const suffix = message.subarray(message.length - expected.length)
      if (!suffix.equals(expected)) run.fail(new Error(`lease ${id} was not kept alive`))
      run.recordLatency(sinceMs)
      if (++kept === job.count) run.done()
      else renew()
    })
    return renew
  }

  const renewers = holders.map((client, i) => hold(client, ids[i] as bigint))
  run.start()
  for (const renew of renewers) renew()
  await run.until(() => `${kept} of ${job.count}`)
  return run.result(kept)
}

const grant = (client: Http2Client): Promise<bigint> =>
  new Promise((resolve) => {
    client.call(GRANT, grantFrame(LEASE_SECONDS), true, ({ body }) =>
      resolve(LeaseGrantResponse.decode(body).ID),
    )
  })
