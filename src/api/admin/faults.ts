/**
 * `POST /debug/faults/<fault>`: injects a fault into this node. It is served only if the
 * configuration enables it.
 */

import type { IncomingMessage } from 'node:http'
import { Status } from '../../rpc/grpc/status.ts'
import { type HttpHandler, json, onlyMethod, readBody, text } from '../../rpc/http.ts'

/** Each method rejects with an explanation if it cannot inject the fault. */
export interface Faults {
  crashShard(shard: number): Promise<void>
  /** Makes the actor throw on its next input. */
  throwInActor(kind: string, key: string): Promise<void>
  /** Blocks or unblocks this node's outgoing traffic to a peer. */
  blockLink(peer: string, blocked: boolean): Promise<void>
  /** Delays every write by `ms`; 0 removes the delay. */
  stallDisk(ms: number): Promise<void>
  fillDisk(full: boolean): Promise<void>
  /** Starts to transfer the leadership of a group that this node leads. */
  transferLeader(group: string, to: string): Promise<void>
}

type Params = Readonly<Record<string, unknown>>
type Fault = (faults: Faults, params: Params) => Promise<void>

const FAULTS: Readonly<Record<string, Fault>> = {
  'crash-shard': (faults, params) => faults.crashShard(numberParam(params, 'shard')),
  'throw-in-actor': (faults, params) =>
    faults.throwInActor(
      stringParam(params, 'kind'),
      params.key === '' ? '' : stringParam(params, 'key'),
    ),
  'block-link': (faults, params) =>
    faults.blockLink(stringParam(params, 'peer'), params.blocked !== false),
  'stall-disk': (faults, params) => faults.stallDisk(numberParam(params, 'ms')),
  'fill-disk': (faults, params) => faults.fillDisk(params.full !== false),
  'transfer-leader': (faults, params) =>
    faults.transferLeader(stringParam(params, 'group'), stringParam(params, 'to')),
}

class BadRequest extends Error {
  override readonly name = 'BadRequest'
}

export function faultsPage(faults: Faults): HttpHandler {
  return onlyMethod('POST', async ({ url, request }) => {
    const name = url.pathname.slice(url.pathname.lastIndexOf('/') + 1)
    const fault = Object.hasOwn(FAULTS, name) ? FAULTS[name] : undefined
    if (!fault)
      return text(404, `unknown fault ${name}; use one of ${Object.keys(FAULTS).join(', ')}\n`)
    try {
      await fault(faults, await readParams(request))
      return json(200, { done: name })
    } catch (error) {
      if (error instanceof BadRequest) return text(400, `${error.message}\n`)
      throw error
    }
  })
}

async function readParams(request: IncomingMessage): Promise<Params> {
  const body = await readBody(request)
  if (body instanceof Status) throw new BadRequest('the request is too large')
  if (body.length === 0) return {}
  try {
    const value: unknown = JSON.parse(body.toString())
    if (typeof value === 'object' && value !== null) return value as Params
  } catch {}
  throw new BadRequest('the request must be a JSON object')
}

function numberParam(params: Params, name: string): number {
  const value = params[name]
  if (typeof value === 'number' && Number.isFinite(value) && value >= 0) return value
  throw new BadRequest(`"${name}" must be a number of at least 0`)
}

function stringParam(params: Params, name: string): string {
  const value = params[name]
  if (typeof value === 'string' && value !== '') return value
  throw new BadRequest(`"${name}" must be a non-empty string`)
}
