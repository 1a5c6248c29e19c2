/**
 * The cluster's own keys on one thread. The first node that needs them makes them; all others find them. Whoever issues a
 * token looks whether the next key is due, so no timer is needed, and where nothing is issued nothing is changed.
 */

import type { Bytes } from '../../../base/bytes.ts'
import { bad, good, type Outcome } from '../../../core/iam/outcome.ts'
import { keysDue } from '../../../core/iam/token/key-life.ts'
import type { KeyringRecord, SigningKeyRecord } from '../../../core/iam/token/records.ts'
import type { SigningKey, VerifyingKey } from '../formats/tokens/jwt.ts'
import { KEYRING, keyOfToken, tokenChange, tokenRow } from '../formats/tokens/records.ts'
import { keyOfSecret, newRootKey, seal, secretName, unseal } from '../formats/tokens/root-key.ts'
import { newKeyPair, openKeyPair, publicKeyOf } from '../formats/tokens/signing-key.ts'
import type { TokenParts } from './parts.ts'

const ROW = keyOfToken('keyring', KEYRING)
/** What a root key is sealed for. */
const ABOUT = 'root key'
/** While the old key still signs, a new one is tried for no more often. */
const RENEW_GAP_MS = 30_000

type Parts = Pick<TokenParts, 'ledger' | 'book' | 'catchUp' | 'clock' | 'draw' | 'secrets'>

interface OpenRing {
  readonly root: Bytes
  readonly ring: KeyringRecord
}

export class Keyring {
  readonly #parts: Parts
  readonly #sealing: readonly { readonly secret: string; readonly key: Bytes }[]
  readonly #signing = new Map<string, Promise<SigningKey | undefined>>()
  readonly #verifying = new Map<string, Promise<VerifyingKey>>()
  #opened: OpenRing | undefined
  #renewing: Promise<Outcome<OpenRing>> | undefined
  #renewedMs = Number.NEGATIVE_INFINITY

  constructor(parts: Parts) {
    this.#parts = parts
    this.#sealing = parts.secrets.map((secret) => ({
      secret: secretName(secret),
      key: keyOfSecret(secret),
    }))
  }

  get published(): readonly SigningKeyRecord[] {
    return this.#parts.book.keyring?.keys ?? []
  }

  /** The key that signs now. */
  async signer(nowMs: number): Promise<Outcome<SigningKey>> {
    const open = await this.#open(nowMs)
    if (!open.ok) return open
    const { root, ring } = open.value
    const { signer } = keysDue(ring.keys, nowMs)
    const key = signer && (await this.#signingKey(signer, root))
    return key === undefined ? bad('unavailable', 'no signing key can be opened') : good(key)
  }

  /** Why this node cannot sign; undefined: it can. Makes the keys that are due, as whoever issues a token does. */
  async failure(nowMs: number): Promise<string | undefined> {
    const signer = await this.signer(nowMs)
    return signer.ok ? undefined : `missing: ${signer.problem.text}`
  }

  async root(nowMs: number): Promise<Outcome<Bytes>> {
    const open = await this.#open(nowMs)
    return open.ok ? good(open.value.root) : open
  }

  async verifier(kid: string): Promise<VerifyingKey | undefined> {
    // Another node may have made the very first key a moment ago.
    if (this.#find(kid) === undefined) await this.#parts.catchUp()
    const record = this.#find(kid)
    if (record === undefined) return undefined
    let key = this.#verifying.get(kid)
    if (key === undefined) {
      key = publicKeyOf(record.publicX)
      this.#verifying.set(kid, key)
    }
    return key
  }

  #find(kid: string): SigningKeyRecord | undefined {
    return this.published.find((each) => each.kid === kid)
  }

  async #open(nowMs: number): Promise<Outcome<OpenRing>> {
    const ring = this.#parts.book.keyring
    if (ring !== this.#opened?.ring) {
      const root = ring && this.#rootOf(ring)
      this.#opened = ring && root && { ring, root }
    }
    const opened = this.#opened
    if (opened === undefined) return this.#renew(nowMs)
    if (!this.#isDue(opened.ring, nowMs)) return good(opened)
    const canSign = keysDue(opened.ring.keys, nowMs).signer !== undefined
    if (!canSign) return this.#renew(nowMs)
    if (this.#parts.clock.monotonicMs() - this.#renewedMs >= RENEW_GAP_MS) void this.#renew(nowMs)
    return good(opened)
  }

  #isDue(ring: KeyringRecord, nowMs: number): boolean {
    const { makeFromMs, over } = keysDue(ring.keys, nowMs)
    return makeFromMs !== undefined || over.length > 0 || this.#unsealedFor(ring).length > 0
  }

  #renew(nowMs: number): Promise<Outcome<OpenRing>> {
    this.#renewing ??= this.#make(nowMs).finally(() => {
      this.#renewing = undefined
    })
    return this.#renewing
  }

  async #make(nowMs: number): Promise<Outcome<OpenRing>> {
    this.#renewedMs = this.#parts.clock.monotonicMs()
    const rooted = await this.#change((ring) => this.#withRoots(ring))
    if (!rooted.ok) return rooted
    const { root, ring } = rooted.value
    if (!this.#isDue(ring, nowMs)) return rooted
    const pair = await newKeyPair(root, this.#parts.draw)
    return this.#change((now) => {
      const found = now ?? ring
      const { makeFromMs, over } = keysDue(found.keys, nowMs)
      const kept = found.keys.filter((key) => !over.includes(key))
      const added = makeFromMs === undefined ? [] : [{ ...pair, signsFromMs: makeFromMs }]
      return good({ ...found, keys: [...kept, ...added] })
    })
  }

  async #change(
    decide: (ring: KeyringRecord | undefined) => Outcome<KeyringRecord>,
  ): Promise<Outcome<OpenRing>> {
    const changed = await this.#parts.ledger.change([ROW], (found) => {
      const row = found.get(ROW)
      const before = row && (tokenChange(ROW, row.value)?.now as KeyringRecord)
      const decided = decide(before)
      if (!decided.ok) return decided
      const now = decided.value
      const rows = now === before ? [] : [tokenRow({ of: 'keyring', id: KEYRING, now })]
      return good({ rows, value: now })
    })
    if (!changed.ok) return changed
    const ring = changed.value.value
    const root = this.#rootOf(ring)
    if (root === undefined) return STRANGE_SECRET
    this.#parts.book.take({ of: 'keyring', id: KEYRING, now: ring })
    this.#opened = { ring, root }
    return good(this.#opened)
  }

  /** The root key under every secret that this node knows. */
  #withRoots(ring: KeyringRecord | undefined): Outcome<KeyringRecord> {
    const { draw } = this.#parts
    const root = ring === undefined ? newRootKey(draw) : this.#rootOf(ring)
    if (root === undefined) return STRANGE_SECRET
    const before = ring ?? { roots: [], keys: [] }
    const missing = this.#unsealedFor(before)
    if (missing.length === 0) return good(before)
    const roots = missing.map(({ secret, key }) => ({
      secret,
      sealed: seal(root, key, ABOUT, draw),
    }))
    return good({ ...before, roots: [...before.roots, ...roots] })
  }

  #unsealedFor({ roots }: KeyringRecord) {
    return this.#sealing.filter(({ secret }) => !roots.some((each) => each.secret === secret))
  }

  #rootOf({ roots }: KeyringRecord): Bytes | undefined {
    for (const { secret, key } of this.#sealing) {
      const found = roots.find((each) => each.secret === secret)
      const root = found && unseal(found.sealed, key, ABOUT)
      if (root !== undefined) return root
    }
    return undefined
  }

  #signingKey(record: SigningKeyRecord, root: Bytes): Promise<SigningKey | undefined> {
    let key = this.#signing.get(record.kid)
    if (key === undefined) {
      key = openKeyPair(record, root)
      this.#signing.set(record.kid, key)
    }
    return key
  }
}

const STRANGE_SECRET = bad(
  'unavailable',
  "IAM's keys lie under another secret of the cluster: give cluster.secret as a list, the earlier one first",
)
