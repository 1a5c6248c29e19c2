/** Builders for Chainfire's core requests, with etcd's defaults. */

import { rangeOf } from '../../sim/chainfire/workload/requests.ts'
import { EMPTY } from '../../src/base/bytes.ts'
import type { Command, PutRequest, RangeRequest } from '../../src/core/chainfire/kv/types.ts'
import type { WatchCreate } from '../../src/core/chainfire/watch/types.ts'

export const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
export const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes)

export function put(key: string, value: string, overrides: Partial<PutRequest> = {}): Command {
  const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false }
  return { op: 'put', request: { key: bytes(key), value: bytes(value), ...flags, ...overrides } }
}

export function range(key: string, overrides: Partial<RangeRequest> = {}): RangeRequest {
  return {
    ...rangeOf(key),
    ...overrides,
  }
}

export function watchFrom(
  key: string,
  startRevision: number,
  overrides: Partial<WatchCreate> = {},
): WatchCreate {
  return {
    key: bytes(key),
    rangeEnd: EMPTY,
    startRevision,
    progressNotify: false,
    noPut: false,
    noDelete: false,
    prevKv: false,
    watchId: 0,
    fragment: false,
    ...overrides,
  }
}
