/**
 * The stored formats of token records in the system group. Sessions are the only ones not cached.
 */

import { CACHED_RECORDS, type RowWrite, UNCACHED_RECORDS } from '../../../actors/iam/rows.ts'
import type { Bytes } from '../../../base/bytes.ts'
import { type RecordCodec, recordCodec } from '../../../base/record-codec.ts'
import {
  bytes,
  count,
  list,
  oneOf,
  optional,
  type Schema,
  struct,
  text,
} from '../../../base/schema.ts'
import type {
  TokenChange,
  TokenRecordKind,
  TokenRecordTypes,
} from '../../../core/iam/token/records.ts'
import type { Session } from '../../../core/iam/token/session.ts'
import type { PrincipalRef } from '../../../core/iam/types.ts'

const name = text(512)
const longText = text(4_096)
const principal: Schema<PrincipalRef> = struct({
  kind: oneOf('user', 'service-account', 'group', 'federated'),
  id: name,
})

/**
 * A `cut` record stores a subject's revocation epoch. A credential's `proof` is the hash of its API
 * key, or its public key.
 */
const CODECS: { readonly [K in TokenRecordKind]: RecordCodec<TokenRecordTypes[K]> } = {
  keyring: recordCodec(
    struct({
      roots: list(struct({ secret: name, sealed: bytes(256) }), 16),
      keys: list(
        struct({ kid: name, signsFromMs: count, publicX: text(64), sealed: bytes(256) }),
        16,
      ),
    }),
  ),
  credential: recordCodec(
    struct({
      kind: oneOf('api-key', 'key-pair'),
      principal,
      label: name,
      proof: bytes(64),
      scope: longText,
      createdMs: count,
      epoch: count,
      expiresMs: count,
    }),
  ),
  issuer: recordCodec(
    struct({
      issuer: name,
      audience: name,
      subjectClaim: name,
      required: list(struct({ claim: name, values: list(name, 64) }), 16),
      origins: list(name, 16),
    }),
  ),
  revoked: recordCodec(struct({ untilMs: count })),
  cut: recordCodec(struct({ untilMs: count })),
}

/** The ID of the only key ring. */
export const KEYRING_ID = 'cluster'

export const tokenRecordKey = (kind: TokenRecordKind, id: string): string =>
  `${CACHED_RECORDS.from}${kind}/${id}`

export function encodeTokenChange({ kind, id, record }: TokenChange): RowWrite {
  const codec = CODECS[kind] as RecordCodec<unknown>
  return {
    key: tokenRecordKey(kind, id),
    value: record === undefined ? undefined : codec.encode(record),
  }
}

/** Returns undefined if the row is not a token record. An undefined `value` is a deletion. */
export function decodeTokenChange(key: string, value: Bytes | undefined): TokenChange | undefined {
  const slash = key.indexOf('/', CACHED_RECORDS.from.length)
  const kind = key.slice(CACHED_RECORDS.from.length, slash)
  if (slash < 0 || !Object.hasOwn(CODECS, kind)) return undefined
  const codec = CODECS[kind as TokenRecordKind]
  const record = value === undefined ? undefined : codec.decode(value)
  return { kind, id: key.slice(slash + 1), record } as TokenChange
}

/** Decodes one record among the rows that a transaction has read. */
export function findTokenRecord<K extends TokenRecordKind>(
  rows: ReadonlyMap<string, { readonly value: Bytes }>,
  kind: K,
  id: string,
): TokenRecordTypes[K] | undefined {
  const row = rows.get(tokenRecordKey(kind, id))
  return row && CODECS[kind].decode(row.value)
}

export const SESSIONS = {
  from: `${UNCACHED_RECORDS.from}session/`,
  to: `${UNCACHED_RECORDS.from}session0`,
} as const

export const sessionKey = (id: string): string => SESSIONS.from + id

export const sessionRecord: RecordCodec<Session> = recordCodec(
  struct({
    principal,
    client: name,
    scope: longText,
    createdMs: count,
    epoch: count,
    expiresMs: count,
    generation: count,
    rotatedMs: count,
    ended: optional(oneOf('revoked', 'reused')),
  }),
)

/** The row that stores the hash of the bootstrap credential. */
export const BOOTSTRAP_KEY = `${CACHED_RECORDS.from}bootstrap/credential`

export interface BootstrapRecord {
  /** SHA-256 of the credential. */
  readonly hash: Bytes
  /** Unix time in milliseconds. */
  readonly expiresMs: number
  /** The name of the node that has the credential on its disk. */
  readonly holder: string
}

export const bootstrapRecord: RecordCodec<BootstrapRecord> = recordCodec(
  struct({ hash: bytes(32), expiresMs: count, holder: text(64) }),
)
