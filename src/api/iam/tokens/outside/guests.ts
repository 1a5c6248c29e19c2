/** Whom outside issuers vouch for: their ID tokens, read by the record of each issuer, as principals of ours. */

import { bad, type Outcome } from '../../../../core/iam/outcome.ts'
import { federatedPrincipal } from '../../../../core/iam/token/federation.ts'
import type { IssuerRecord } from '../../../../core/iam/token/records.ts'
import type { PrincipalRef } from '../../../../core/iam/types.ts'
import { ID_TOKEN_MAX, issuerIn, readIdToken } from '../../formats/tokens/id-token.ts'
import type { TokenFault } from '../../formats/tokens/jwt.ts'
import type { TokenParts } from '../parts.ts'
import { IssuerKeys } from './issuer-keys.ts'

type Parts = Pick<TokenParts, 'book' | 'catchUp' | 'clock' | 'fetch'>

export class Guests {
  readonly #parts: Parts
  /** Of a record that was changed, the keys are fetched anew. */
  readonly #keys = new WeakMap<IssuerRecord, IssuerKeys>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** The same subject of another issuer is somebody else. */
  async known(text: string): Promise<Outcome<PrincipalRef>> {
    const { book, catchUp, clock } = this.#parts
    // A token that was read from a file often ends with a newline.
    const token = text.trim()
    const named = issuerIn(token)
    if (named === undefined) return bad('denied', `the token ${FAULTS.malformed}`)
    // Another node may have been told of it a moment ago.
    if (book.issuerOf(named) === undefined) await catchUp()
    const found = book.issuerOf(named)
    if (found === undefined) return UNKNOWN_ISSUER
    const [id, record] = found
    const keys = this.#keysOf(record)
    const expected = { audience: record.audience, nowMs: clock.wallMs() }
    const held = await keys.current(true)
    let read = await readIdToken(token, held, expected)
    // A new key can also appear under the old ID, or under none.
    if (!read.ok && (read.fault === 'unknown-key' || read.fault === 'forged')) {
      const latest = await keys.current(false)
      if (latest !== held) read = await readIdToken(token, latest, expected)
    }
    if (read.ok) return federatedPrincipal(id, record, read.claims)
    const { failure } = keys
    const cause =
      read.fault === 'unknown-key' && failure !== undefined
        ? `; fetching its keys failed: ${failure}`
        : ''
    return bad('denied', `the token of ${record.issuer} ${FAULTS[read.fault]}${cause}`)
  }

  #keysOf(record: IssuerRecord): IssuerKeys {
    let keys = this.#keys.get(record)
    if (keys === undefined) {
      keys = new IssuerKeys(record, this.#parts)
      this.#keys.set(record, keys)
    }
    return keys
  }
}

const FAULTS: Readonly<Record<TokenFault, string>> = {
  malformed: `is not a signed JWT with an issuer, or is longer than ${ID_TOKEN_MAX} characters`,
  'unknown-key': 'is signed with an unknown key',
  forged: 'has an invalid signature, or one by an algorithm that its key does not allow',
  expired: 'has expired',
  unfit: 'is for another audience, is not valid yet, or is not an ID token',
}

const UNKNOWN_ISSUER = bad(
  'denied',
  "the token's issuer is not registered; its URL must equal the iss claim exactly, including any trailing slash",
)
