/** Whom outside issuers vouch for: their ID tokens, read by the record of each issuer, as principals of ours. */

import { bad, good, type Outcome } from '../../../core/iam/outcome.ts'
import type { IssuerRecord, RequiredClaim } from '../../../core/iam/token/records.ts'
import type { PrincipalRef } from '../../../core/iam/types.ts'
import { issuerIn, readJwt } from '../../../wire/tokens/jwt.ts'
import type { TokenParts } from '../parts.ts'
import { IssuerKeys } from './issuer-keys.ts'

const CLAIMS = ['iss', 'aud', 'exp', 'iat', 'sub']

type Parts = Pick<TokenParts, 'book' | 'catchUp' | 'clock' | 'fetch'>

export class Guests {
  readonly #parts: Parts
  /** Of a record that was changed, the keys are fetched anew. */
  readonly #keys = new WeakMap<IssuerRecord, IssuerKeys>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** The same subject of another issuer is somebody else. */
  async known(token: string): Promise<Outcome<PrincipalRef>> {
    const { book, catchUp, clock } = this.#parts
    const named = issuerIn(token)
    if (named === undefined) return STRANGE
    // Another node may have been told of it a moment ago.
    if (book.issuerOf(named) === undefined) await catchUp()
    const [id, record] = book.issuerOf(named) ?? []
    if (record === undefined) return STRANGE
    const { issuer, audience, subjectClaim, required } = record
    const keys = this.#keysOf(record)
    const expected = { type: undefined, issuer, audience, claims: CLAIMS, nowMs: clock.wallMs() }
    const read = await readJwt(token, (kid) => keys.find(kid), expected)
    if (!read.ok) return bad('denied', `the token of ${issuer} is not good: ${read.fault}`)
    const subject = read.claims[subjectClaim]
    if (typeof subject !== 'string' || subject === '') return NAMELESS
    if (!required.every((each) => has(read.claims, each))) return UNWANTED
    return good({ kind: 'federated', id: `${id}#${subject}` })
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

/** A claim may be one value or a list of them. */
const has = (
  claims: Readonly<Record<string, unknown>>,
  { claim, values }: RequiredClaim,
): boolean => [claims[claim]].flat().some((value) => values.includes(String(value)))

const STRANGE = bad('denied', 'no issuer of this token is known here')
const NAMELESS = bad('denied', 'the token does not say who its subject is')
const UNWANTED = bad('denied', 'the token lacks a claim that its issuer must give')
