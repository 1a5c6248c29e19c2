/**
 * Key-value workloads: each maps an operation number to a call and checks the response. A pass
 * writes every key once, in strides across the key range so that load is spread over all regions.
 * Values encode the run's tag and the pass, for later verification.
 */

import { PutRequest } from '../../src/rpc/proto/etcdserverpb/kv.ts'
import {
  BatchRequest,
  BatchResponse,
  BeginRequest,
  CommitRequest,
  CommitResponse,
  PutRequest as FlarePut,
  GetRequest,
  RawBatchWriteRequest,
  RawBatchWriteResponse,
  ScanRequest,
  ScanResponse,
} from '../../src/rpc/proto/flaredb/v1/flaredb.ts'
import { putFrame } from '../frames.ts'
import { type Content, generateValue } from './contents.ts'
import { type GrpcResponse, headerBlock } from './http2-client.ts'
import { decimal, placeholder, Template } from './template.ts'

export const VALUE_BYTES = 256

export interface LoadSpec {
  readonly kind: 'put' | 'get' | 'batch' | 'scan' | 'txn' | 'raw-batch' | 'etcd-put'
  readonly namespace: string
  /** Number of distinct keys, starting at `keyAt(0)`. */
  readonly keys: number
  /** Identifies the run in every value. */
  readonly tag: number
  /** Keys per batch or transaction, or rows per page. */
  readonly size: number
}

export interface Call {
  readonly head: Buffer
  readonly frame: Buffer
}

export interface Load {
  readonly wantsBody: boolean
  /** The first call of an operation. */
  begin(operation: number): Call
  /**
   * Handles a response. Returns the operation's next call, a failure message, or undefined on
   * success.
   */
  onResponse(operation: number, response: GrpcResponse): Call | string | undefined
}

export const keyAt = (index: number): string => `k${decimal(index)}`

/** Maps the nth access to a key index, visiting each key once per pass. */
export const keyOf = (access: number, keys: number): number => (access * strideOf(keys)) % keys

/** Returns a stride near 0.618 × `keys` that is coprime to `keys`. */
function strideOf(keys: number): number {
  let stride = Math.max(1, Math.round(keys * 0.618))
  while (gcd(stride, keys) !== 1) stride++
  return stride
}

const gcd = (a: number, b: number): number => (b === 0 ? a : gcd(b, a % b))

export const valueText = (tag: string, pass: string): string =>
  `${tag}${pass}`.padEnd(VALUE_BYTES, 'v')

/** Puts of distinct values to one etcd key. */
export interface ContentSpec {
  readonly kind: 'etcd-contents'
  readonly key: string
  readonly content: Content
  readonly valueBytes: number
}

/** Size of the pre-generated value pool, far more than is ever in flight. */
const POOL_BYTES = 16 * 1024 * 1024
const MAX_POOL_VALUES = 4096

/** Cached so that all systems and rounds receive identical values. */
const pools = new Map<string, readonly Buffer[]>()

export function contents({ key, content, valueBytes }: ContentSpec): Load {
  const head = path('etcdserverpb.KV', 'Put')
  const count = Math.min(MAX_POOL_VALUES, Math.floor(POOL_BYTES / valueBytes))
  const name = `${key} ${content} ${valueBytes}`
  const frames =
    pools.get(name) ??
    Array.from({ length: count }, () => putFrame(key, generateValue(content, valueBytes)))
  pools.set(name, frames)
  return {
    wantsBody: false,
    begin: (operation) => ({ head, frame: frames[operation % count] as Buffer }),
    onResponse: () => undefined,
  }
}

const bytes = (text: string): Buffer => Buffer.from(text)
const keyTemplate = bytes(`k${placeholder()}`)
const valueTemplate = bytes(valueText(placeholder(), placeholder()))
const path = (service: string, method: string): Buffer => headerBlock(`/${service}/${method}`)
const flare = (service: string, method: string): Buffer => path(`flaredb.v1.${service}`, method)

export function makeLoad(spec: LoadSpec): Load {
  switch (spec.kind) {
    case 'put':
      return writes(spec, flare('Kv', 'Put'), 1, () =>
        FlarePut.encode({
          namespace: spec.namespace,
          key: keyTemplate,
          value: valueTemplate,
          ttlMs: 0n,
          session: undefined,
        }).finish(),
      )
    case 'raw-batch':
      return {
        ...writes(spec, flare('KvRaw', 'RawBatchWrite'), spec.size, () => rawBatchOf(spec)),
        ...RAW_BATCH,
      }
    case 'etcd-put':
      return writes(spec, path('etcdserverpb.KV', 'Put'), 1, () =>
        PutRequest.encode({
          key: keyTemplate,
          value: valueTemplate,
          lease: 0n,
          prevKv: false,
          ignoreValue: false,
          ignoreLease: false,
        }).finish(),
      )
    case 'batch':
      return { ...writes(spec, flare('Kv', 'Batch'), spec.size, () => batchOf(spec)), ...BATCH }
    case 'txn':
      return transactions(spec)
    case 'get':
      return gets(spec)
    case 'scan':
      return scans(spec)
  }
}

function writes(spec: LoadSpec, head: Buffer, size: number, encode: () => Uint8Array): Load {
  const template = new Template(encode())
  return {
    wantsBody: false,
    begin: (operation) => ({ head, frame: template.fill(numbersOf(spec, operation, size)) }),
    onResponse: () => undefined,
  }
}

/** Returns the key index, tag and pass for each key that an operation writes. */
function numbersOf({ keys, tag }: LoadSpec, operation: number, size: number): number[] {
  const numbers: number[] = []
  for (let i = 0; i < size; i++) {
    const access = operation * size + i
    numbers.push(keyOf(access, keys), tag, Math.floor(access / keys))
  }
  return numbers
}

function batchOf({ namespace, size }: LoadSpec): Uint8Array {
  const op = {
    key: keyTemplate,
    action: { $case: 'put', value: valueTemplate },
    ttlMs: 0n,
    expectedVersion: undefined,
  } as const
  const ops = Array.from({ length: size }, () => op)
  return BatchRequest.encode({ namespace, ops, session: undefined }).finish()
}

const BATCH: Pick<Load, 'wantsBody' | 'onResponse'> = {
  wantsBody: true,
  onResponse(_operation, { body }) {
    const { parts } = BatchResponse.decode(body)
    const failed = parts.find(({ outcome }) => outcome?.$case !== 'written')?.outcome
    if (failed === undefined) return undefined
    return failed.$case === 'failure' ? failed.value.text : 'unexpected version mismatch'
  },
}

function rawBatchOf({ namespace, size }: LoadSpec): Uint8Array {
  const op = {
    key: keyTemplate,
    action: { $case: 'put', value: valueTemplate },
    ttlMs: 0n,
  } as const
  const ops = Array.from({ length: size }, () => op)
  return RawBatchWriteRequest.encode({ namespace, ops, after: 0n }).finish()
}

const RAW_BATCH: Pick<Load, 'wantsBody' | 'onResponse'> = {
  wantsBody: true,
  onResponse(_operation, { body }) {
    const { parts } = RawBatchWriteResponse.decode(body)
    const failed = parts.find(({ outcome }) => outcome?.$case !== 'written')?.outcome
    return failed?.$case === 'failure' ? failed.value.text : undefined
  },
}

/** Begins a transaction, then commits puts of several keys. */
function transactions(spec: LoadSpec): Load {
  const begin: Call = {
    head: flare('Txn', 'Begin'),
    frame: new Template(BeginRequest.encode({}).finish()).fill([]),
  }
  const head = flare('Txn', 'Commit')
  const mutation = {
    namespace: spec.namespace,
    key: keyTemplate,
    action: 0,
    value: valueTemplate,
  } as const
  const mutations = Array.from({ length: spec.size }, () => mutation)
  const template = new Template(CommitRequest.encode({ start: LONGEST, mutations }).finish())
  const committing = new Set<number>()
  return {
    wantsBody: true,
    begin: () => begin,
    onResponse(operation, { body }) {
      if (committing.delete(operation)) {
        const { committed, aborted } = CommitResponse.decode(body)
        return committed ? undefined : (aborted?.text ?? 'not committed')
      }
      committing.add(operation)
      const frame = template.fill(numbersOf(spec, operation, spec.size))
      // Copy the start timestamp: field 1 of both messages, a nine-byte varint until the year 6400.
      frame.set(body.subarray(1, 10), 6)
      return { head, frame }
    },
  }
}

const LONGEST = 2n ** 63n - 1n

function gets({ namespace, keys }: LoadSpec): Load {
  const head = flare('Kv', 'Get')
  const template = new Template(
    GetRequest.encode({ namespace, keys: [keyTemplate], at: 0n }).finish(),
  )
  return {
    wantsBody: false,
    begin: (operation) => ({ head, frame: template.fill([keyOf(operation, keys)]) }),
    onResponse: (_operation, { bodyBytes }) =>
      bodyBytes > VALUE_BYTES ? undefined : 'a loaded key is missing',
  }
}

/** Scans full pages from pseudo-random start keys. */
function scans({ namespace, keys, size }: LoadSpec): Load {
  const head = flare('Kv', 'Scan')
  const request = { namespace, startKey: keyTemplate, endKey: Buffer.alloc(0), limit: size }
  const rest = { reverse: false, keysOnly: false, at: 0n }
  const template = new Template(ScanRequest.encode({ ...request, ...rest }).finish())
  const starts = keys - size
  let responses = 0
  return {
    wantsBody: true,
    begin: (operation) => ({ head, frame: template.fill([keyOf(operation, starts)]) }),
    onResponse(operation, { body, bodyBytes }) {
      if (bodyBytes < size * VALUE_BYTES) return `short page of ${bodyBytes} bytes`
      responses++
      if (responses % VERIFY_EVERY !== 0) return undefined
      return pageProblem(ScanResponse.decode(body), keyOf(operation, starts), size)
    },
  }
}

/** One in this many pages is verified row by row. */
const VERIFY_EVERY = 50

function pageProblem({ rows }: ScanResponse, from: number, size: number): string | undefined {
  if (rows.length !== size) return `unexpected page of ${rows.length} rows`
  const wrong = rows.findIndex(({ key }, i) => Buffer.from(key).toString() !== keyAt(from + i))
  return wrong < 0 ? undefined : `row ${wrong} of a page has the wrong key`
}
