/**
 * Lease keep-alive workload. Each lease has its own stream, which sends the next request as soon as
 * a response arrives.
 */

import {
  LeaseGrantResponse,
  LeaseKeepAliveResponse,
} from '../../src/wire/proto/etcdserverpb/lease.ts'
import { grantFrame, keepAliveFrame } from '../frames.ts'
import { type Http2Client, headerBlock } from './http2-client.ts'
import { type Lines, type StandingResult, StandingRun } from './standing-run.ts'

export interface KeepAliveJob extends Lines {
  readonly kind: 'keep-alive'
  readonly count: number
}

const GRANT = headerBlock('/etcdserverpb.Lease/LeaseGrant')
const KEEP_ALIVE = headerBlock('/etcdserverpb.Lease/LeaseKeepAlive')
const LEASE_SECONDS = 600

export async function keepAlive(job: KeepAliveJob): Promise<StandingResult> {
  const run = new StandingRun()
  const clients = await run.connect(job)
  const holders = clients.flatMap((client) => Array.from({ length: job.streams }, () => client))
  const ids = await Promise.all(holders.map(grant))
  let begun = 0
  let kept = 0

  const hold = (client: Http2Client, id: bigint): (() => void) => {
    const frame = keepAliveFrame(id)
    let sinceMs = 0
    const ask = (): void => {
      if (begun++ >= job.count) return
      sinceMs = performance.now()
      send(frame)
    }
    // Compare the bytes after the header, since decoding would cost more than the server's work.
    const renewed = { header: undefined, ID: id, TTL: BigInt(LEASE_SECONDS) }
    const due = LeaseKeepAliveResponse.encode(renewed).finish()
    const send = client.stand(KEEP_ALIVE, (message) => {
      const told = message.subarray(message.length - due.length)
      if (!told.equals(due)) run.fail(new Error(`lease ${id} was not kept alive`))
      run.took(sinceMs)
      if (++kept === job.count) run.done()
      else ask()
    })
    return ask
  }

  const asks = holders.map((client, i) => hold(client, ids[i] as bigint))
  run.start()
  for (const ask of asks) ask()
  await run.until(() => `${kept} of ${job.count}`)
  return run.result(kept)
}

const grant = (client: Http2Client): Promise<bigint> =>
  new Promise((resolve) => {
    client.call(GRANT, grantFrame(LEASE_SECONDS), true, ({ body }) =>
      resolve(LeaseGrantResponse.decode(body).ID),
    )
  })
