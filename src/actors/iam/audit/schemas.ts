/** Audit records, checkpoints and heads of chains as they lie on disk: msgpack tuples behind a version byte. */

import type { Bytes } from '../../../base/bytes.ts'
import { type RecordCodec, recordCodec } from '../../../base/record-codec.ts'
import {
  bytes,
  count,
  extensible,
  list,
  MalformedMessage,
  oneOf,
  optional,
  pair,
  type Schema,
  struct,
  text,
} from '../../../base/schema.ts'
import type { Head } from '../../../core/iam/audit/chain.ts'
import type { Checkpoint } from '../../../core/iam/audit/checkpoint.ts'
import type { AuditRecord } from '../../../core/iam/audit/record.ts'
import type { PrincipalRef, ResourceRef, Scalar } from '../../../core/iam/types.ts'

/** `fitted` cuts longer texts. */
export const AUDIT_TEXT = 1024
const FACTS = 64

const words = text(AUDIT_TEXT)
const hash = bytes(32)

const scalar: Schema<Scalar> = {
  encode: (value) => value,
  decode(it) {
    if (typeof it === 'string' || typeof it === 'number' || typeof it === 'boolean') return it
    throw new MalformedMessage('', 'a text, a number, true or false')
  },
}

/** Named values as pairs. */
function facts<T>(of: Schema<T>): Schema<Readonly<Record<string, T>>> {
  const pairs = list(pair(words, of), FACTS)
  return {
    encode: (named) => pairs.encode(Object.entries(named)),
    decode: (it) => Object.fromEntries(pairs.decode(it)),
  }
}

export const principalRef: Schema<PrincipalRef> = struct({
  kind: oneOf('user', 'service-account', 'group', 'federated'),
  id: words,
})

interface StoredResource {
  readonly kind: string
  readonly id: string
  readonly end: string | undefined
  readonly org: string | undefined
  readonly project: string | undefined
  readonly owner: string | undefined
  readonly labels: Readonly<Record<string, string>> | undefined
  readonly attributes: Readonly<Record<string, Scalar>> | undefined
}

const storedResource = struct<StoredResource>({
  kind: words,
  id: words,
  end: optional(words),
  org: optional(words),
  project: optional(words),
  owner: optional(words),
  labels: optional(facts(words)),
  attributes: optional(facts(scalar)),
})

/** What is not known of a resource is absent there. */
const resourceRef: Schema<ResourceRef> = {
  encode: (resource) => storedResource.encode(resource as StoredResource),
  decode(it) {
    const known = Object.entries(storedResource.decode(it)).filter(
      ([, value]) => value !== undefined,
    )
    return Object.fromEntries(known) as unknown as ResourceRef
  },
}

export const auditRecord: Schema<AuditRecord> = extensible(
  struct<AuditRecord>({
    atMs: count,
    kind: oneOf('authn', 'authz', 'token', 'admin', 'audit'),
    principal: optional(principalRef),
    action: words,
    resource: optional(resourceRef),
    outcome: oneOf('allowed', 'denied', 'failed'),
    reason: words,
    rule: optional(words),
    role: optional(words),
    revision: count,
    source: words,
    count,
    untilMs: count,
    details: facts(scalar),
  }),
)

/**
 * The record with its texts cut to what the format holds. They come from requests, and one record that
 * cannot be stored would take all records that are sent with it along.
 */
export const fitted = (record: AuditRecord): AuditRecord => cut(record) as AuditRecord

/** Copies only what changes. */
function cut(value: unknown): unknown {
  if (typeof value === 'string') {
    return value.length > AUDIT_TEXT ? `${value.slice(0, AUDIT_TEXT - 1)}…`.toWellFormed() : value
  }
  if (typeof value !== 'object' || value === null) return value
  let result = value as Record<string, unknown>
  for (const name in value) {
    const fitting = cut(result[name])
    if (fitting !== result[name]) result = { ...result, [name]: fitting }
  }
  return result
}

const auditRecordShape: RecordCodec<AuditRecord> = recordCodec(auditRecord)

/** What a node notes of its own chain with each record. */
export interface ChainState extends Head {
  readonly chain: string
  /** Of its records, about. */
  readonly bytes: number
}
export const chainStateShape: RecordCodec<ChainState> = recordCodec(
  struct({ chain: words, seq: count, hash, bytes: count }),
)

/** Where group `system` keeps how far the chain of a node is. */
export const NODE_CHAINS = { from: 'audit/node/', to: 'audit/node0' } as const
export const nodeChainKey = (chain: string): string => `${NODE_CHAINS.from}${chain}`

const checkpoint: Schema<Checkpoint> = struct({
  kind: oneOf('reached', 'begins'),
  chain: words,
  seq: count,
  hash,
  atMs: count,
  publicKey: hash,
  signature: bytes(64),
})
export const checkpointShape: RecordCodec<Checkpoint> = recordCodec(checkpoint)

/** What a node signed of the chain of administrative changes, which was at this revision of group `system` then. */
export interface ChangesWord {
  readonly checkpoint: Checkpoint
  readonly revision: number
}
export const changesWordShape: RecordCodec<ChangesWord> = recordCodec(
  struct({ checkpoint, revision: count }),
)

/** A record as the body of a link, and back. Reading throws `MalformedMessage`. */
export const bodyFor = (record: AuditRecord): Bytes => auditRecordShape.encode(record)
export const recordIn = (body: Bytes): AuditRecord => auditRecordShape.decode(body)
