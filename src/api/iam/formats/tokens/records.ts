/** How records about tokens lie in group `system`: followed ones under `iam/`, sessions under `iam-kept/`. */

import { FOLLOWED, KEPT } from '../../../../actors/iam/rows.ts'
import type { Bytes } from '../../../../base/bytes.ts'
import { type RecordCodec, recordCodec } from '../../../../base/record-codec.ts'
import {
  bytes,
  count,
  list,
  oneOf,
  optional,
  type Schema,
  struct,
  text,
} from '../../../../base/schema.ts'
import type { TokenChange } from '../../../../core/iam/token/records.ts'
import type { Session } from '../../../../core/iam/token/session.ts'
import type { PrincipalRef } from '../../../../core/iam/types.ts'

const name = text(512)
const words = text(4_096)
const principal: Schema<PrincipalRef> = struct({
  kind: oneOf('user', 'service-account', 'group', 'federated'),
  id: name,
})

type RecordOf<Of extends TokenChange['of']> = NonNullable<
  Extract<TokenChange, { readonly of: Of }>['now']
>

const SHAPES: { readonly [Of in TokenChange['of']]: RecordCodec<RecordOf<Of>> } = {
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
      scope: words,
      createdMs: count,
      cut: count,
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

export interface TokenRow {
  readonly key: string
  readonly value: Bytes | undefined
}

/** There is one. */
export const KEYRING = 'cluster'

export const keyOfToken = (of: TokenChange['of'], id: string): string =>
  `${FOLLOWED.from}${of}/${id}`

export function tokenRow({ of, id, now }: TokenChange): TokenRow {
  const shape = SHAPES[of] as RecordCodec<unknown>
  return { key: keyOfToken(of, id), value: now === undefined ? undefined : shape.encode(now) }
}

/** Undefined: the row is about something else. A value that is none: it was deleted. */
export function tokenChange(key: string, value: Bytes | undefined): TokenChange | undefined {
  const slash = key.indexOf('/', FOLLOWED.from.length)
  const of = key.slice(FOLLOWED.from.length, slash)
  if (slash < 0 || !Object.hasOwn(SHAPES, of)) return undefined
  const shape = SHAPES[of as TokenChange['of']]
  const now = value === undefined ? undefined : shape.decode(value)
  return { of, id: key.slice(slash + 1), now } as TokenChange
}

export const SESSIONS = { from: `${KEPT.from}session/`, to: `${KEPT.from}session0` } as const

export const sessionKey = (id: string): string => SESSIONS.from + id

export const sessionRecord: RecordCodec<Session> = recordCodec(
  struct({
    principal,
    client: name,
    scope: words,
    createdMs: count,
    cut: count,
    expiresMs: count,
    generation: count,
    rotatedMs: count,
    ended: optional(oneOf('revoked', 'reused')),
  }),
)
