/**
 * The way in while nobody may administer the system: a credential that one node of the cluster makes and writes to a file.
 * Its user has an end from the beginning, and it is worth nothing from the moment on that somebody else may do everything.
 */

import { hash, timingSafeEqual } from 'node:crypto'
import type { Bytes } from '../../base/bytes.ts'
import type { Clock } from '../../base/ports/clock.ts'
import type { RandomBytes } from '../../base/ports/random.ts'
import { bad, good, type Outcome } from '../../core/iam/outcome.ts'
import { SYSTEM_ADMIN } from '../../core/iam/policy/built-in.ts'
import { hasAdministrator } from '../../core/iam/policy/lock-out.ts'
import type { PolicyRecord } from '../../core/iam/policy/records.ts'
import type { PrincipalRef } from '../../core/iam/types.ts'
import { BOOTSTRAP_KEY, type BootstrapRecord, bootstrapRecord } from '../iam/formats/bootstrap.ts'
import { recordBytes, recordKey } from '../iam/formats/records.ts'
import type { PolicyCache } from '../iam/state/policy-cache.ts'
import type { Caller } from './caller.ts'

const LIFE_MS = 24 * 60 * 60 * 1000
const USER: PrincipalRef = { kind: 'user', id: 'bootstrap' }

export interface BootstrapParts {
  readonly policy: PolicyCache
  readonly clock: Clock
  readonly draw: RandomBytes
}

export class Bootstrap {
  readonly #parts: BootstrapParts
  #record: BootstrapRecord | undefined
  #caller: Caller | undefined
  /** At which revision somebody was looked for who administers the system, and whether he was there. */
  #looked: { readonly revision: number; readonly found: boolean } | undefined

  constructor(parts: BootstrapParts) {
    this.#parts = parts
    parts.policy.poller.listen({
      onReload: () => this.#is(undefined),
      onRevision() {},
      onRow: (key, value) => {
        if (key === BOOTSTRAP_KEY) this.#is(value && bootstrapRecord.decode(value))
      },
    })
  }

  /** Undefined: it is not the credential, or not any more. */
  whoHas(credential: string): Caller | undefined {
    const record = this.#record
    if (record === undefined || this.#parts.clock.wallMs() >= record.expiresMs) return undefined
    return timingSafeEqual(hashOf(credential), record.hash) && !this.#isOver()
      ? this.#caller
      : undefined
  }

  /**
   * Makes the credential, unless the system has an administrator or another node was faster: then there is none. `keep` is
   * handed its text before anybody else could use it, and what it gets is worth nothing if this fails. It returns false
   * if it could not store the text; then nothing changes.
   */
  async offer(keep: (credential: string) => boolean): Promise<Outcome<boolean>> {
    const { policy, clock, draw } = this.#parts
    const known = await policy.newest()
    if (!known.ok) return known
    if (this.#isOver()) return good(false)
    const credential = `bootstrap-${Buffer.from(draw(32)).toString('base64url')}`
    const nowMs = clock.wallMs()
    const record = { hash: hashOf(credential), expiresMs: nowMs + LIFE_MS }
    const made = await policy.store.change([BOOTSTRAP_KEY], (found) => {
      const row = found.get(BOOTSTRAP_KEY)
      const stands = row !== undefined && bootstrapRecord.decode(row.value).expiresMs > nowMs
      if (stands) return bad('exists', 'another node has written the credential')
      if (!keep(credential)) return bad('unavailable', 'the credential could not be stored')
      const rows = [
        { key: BOOTSTRAP_KEY, value: bootstrapRecord.encode(record) },
        ...recordsOf(record.expiresMs).map((it) => ({
          key: recordKey(it.of, it.record.id),
          value: recordBytes(it),
        })),
      ]
      const note = {
        atMs: nowMs,
        actor: 'system/bootstrap',
        action: 'iam:credential:create',
        target: 'user/bootstrap',
        source: '',
        reason: 'nobody may administer the system',
      }
      return good({ rows, note, value: true })
    })
    if (made.ok) return good(true)
    return made.problem.reason === 'exists' ? good(false) : made
  }

  /** Its user is nobody from then on, whatever tokens and keys he made himself. */
  vouchesFor({ kind, id }: PrincipalRef): boolean {
    return kind !== USER.kind || id !== USER.id || !this.#isOver()
  }

  #is(record: BootstrapRecord | undefined): void {
    this.#record = record
    this.#caller = record && {
      principal: USER,
      ceiling: undefined,
      expiresMs: record.expiresMs,
      method: 'bootstrap',
    }
  }

  #isOver(): boolean {
    const { book } = this.#parts.policy
    if (this.#looked?.revision !== book.revision) {
      this.#looked = { revision: book.revision, found: hasAdministrator(book) }
    }
    return this.#looked.found
  }
}

const hashOf = (credential: string): Bytes => new Uint8Array(hash('sha256', credential, 'buffer'))

function recordsOf(expiresAt: number): readonly PolicyRecord[] {
  const title = 'Whoever has the bootstrap credential'
  return [
    { of: 'user', record: { id: USER.id, title, disabled: false, deleted: false } },
    {
      of: 'binding',
      record: {
        id: 'bootstrap',
        principal: USER,
        role: SYSTEM_ADMIN,
        scope: {},
        effect: 'allow',
        expiresAt,
        breakGlass: true,
      },
    },
  ]
}
