/**
 * The bootstrap credential gives access to a cluster that has no administrator yet. One node
 * generates it and writes it to a file. It expires after a day, when that node is removed, or as
 * soon as another system administrator exists.
 */

import { hash, timingSafeEqual } from 'node:crypto'
import type { Bytes } from '../../../base/bytes.ts'
import type { Clock, RandomBytes } from '../../../base/ports.ts'
import { failure, type Outcome, success } from '../../../core/access/outcome.ts'
import { subjectOf } from '../../../core/access/subject.ts'
import type { PrincipalRef } from '../../../core/access/types.ts'
import { SYSTEM_ADMIN } from '../../../core/iam/policy/built-in-roles.ts'
import { BOOTSTRAP_USER, hasAdministrator } from '../../../core/iam/policy/lockout.ts'
import type { PolicyRecord } from '../../../core/iam/policy/records.ts'
import type { Caller } from '../../access/gate.ts'
import type { PolicyCache } from '../state/policy-cache.ts'
import { encodeRecord, recordKey } from '../state/policy-rows.ts'
import { BOOTSTRAP_PREFIX } from './opaque-tokens.ts'
import {
  BOOTSTRAP_KEY,
  type BootstrapRecord,
  bootstrapRecord,
  encodeTokenChange,
  tokenRecordKey,
} from './records.ts'
import { nextRevokeAll } from './revoker.ts'

const LIFETIME_MS = 24 * 60 * 60 * 1000

export interface BootstrapDeps {
  readonly policy: PolicyCache
  readonly clock: Clock
  readonly randomBytes: RandomBytes
}

export class Bootstrap {
  readonly #deps: BootstrapDeps
  #record: BootstrapRecord | undefined
  #caller: Caller | undefined
  /** Caches whether an administrator exists at a policy revision. */
  #adminCheck: { readonly revision: number; readonly found: boolean } | undefined

  constructor(deps: BootstrapDeps) {
    this.#deps = deps
    deps.policy.poller.listen({
      onReload: () => this.#setRecord(undefined),
      onRevision() {},
      onRow: (key, value) => {
        if (key === BOOTSTRAP_KEY) this.#setRecord(value && bootstrapRecord.decode(value))
      },
    })
  }

  /** Returns undefined if the credential is wrong or no longer valid. */
  authenticate(credential: string): Caller | undefined {
    const record = this.#record
    if (record === undefined || this.#deps.clock.wallMs() >= record.expiresMs) return undefined
    return timingSafeEqual(hashOfBootstrap(credential), record.hash) && !this.#hasAdministrator()
      ? this.#caller
      : undefined
  }

  /**
   * Creates the credential for the node `holder`. The result is false if an administrator exists or
   * another node already created one.
   *
   * `save` receives the text before the credential becomes valid, so that text is useless if the
   * change then fails. If `save` returns false, nothing is changed.
   */
  async create(holder: string, save: (credential: string) => boolean): Promise<Outcome<boolean>> {
    const { policy, clock, randomBytes } = this.#deps
    const latest = await policy.newest()
    if (!latest.ok) return latest
    if (this.#hasAdministrator()) return success(false)
    const credential = `${BOOTSTRAP_PREFIX}${Buffer.from(randomBytes(32)).toString('base64url')}`
    const nowMs = clock.wallMs()
    const record = { hash: hashOfBootstrap(credential), expiresMs: nowMs + LIFETIME_MS, holder }
    const subject = subjectOf(BOOTSTRAP_USER)
    const userKey = recordKey('user', BOOTSTRAP_USER.id)
    const keys = [BOOTSTRAP_KEY, userKey, tokenRecordKey('cut', subject)]
    const result = await policy.store.change(keys, (found) => {
      const row = found.get(BOOTSTRAP_KEY)
      const isValid = row !== undefined && bootstrapRecord.decode(row.value).expiresMs > nowMs
      if (isValid) return failure('exists', 'another node has written the credential')
      if (!save(credential)) return failure('unavailable', 'the credential could not be stored')
      const rows = [
        { key: BOOTSTRAP_KEY, value: bootstrapRecord.encode(record) },
        ...breakGlassRows(
          BOOTSTRAP_USER.id,
          'Holder of the bootstrap credential',
          record.expiresMs,
        ),
        // The holder of an earlier credential may have created keys for this user. The new binding
        // would give them full access again.
        ...(found.has(userKey) ? [encodeTokenChange(nextRevokeAll(subject, nowMs, found))] : []),
      ]
      const auditInfo = {
        atMs: nowMs,
        actor: 'system/bootstrap',
        action: 'iam:credential:create',
        target: 'user/bootstrap',
        source: '',
        reason: 'no administrator exists',
      }
      return success({ rows, auditInfo, value: true })
    })
    if (result.ok) return success(true)
    return result.problem.reason === 'exists' ? success(false) : result
  }

  /**
   * False for the bootstrap user once an administrator exists, which also invalidates its tokens
   * and API keys.
   */
  permits({ kind, id }: PrincipalRef): boolean {
    return kind !== BOOTSTRAP_USER.kind || id !== BOOTSTRAP_USER.id || !this.#hasAdministrator()
  }

  #setRecord(record: BootstrapRecord | undefined): void {
    this.#record = record
    this.#caller = record && {
      principal: BOOTSTRAP_USER,
      ceiling: undefined,
      expiresMs: record.expiresMs,
      method: 'bootstrap',
    }
  }

  #hasAdministrator(): boolean {
    const { records } = this.#deps.policy
    if (this.#adminCheck?.revision !== records.revision) {
      this.#adminCheck = { revision: records.revision, found: hasAdministrator(records) }
    }
    return this.#adminCheck.found
  }
}

export const hashOfBootstrap = (credential: string): Bytes =>
  new Uint8Array(hash('sha256', credential, 'buffer'))

/** The rows of a user that is a system administrator until `expiresAt`, in Unix milliseconds. */
export function breakGlassRows(id: string, title: string, expiresAt: number) {
  const records: readonly PolicyRecord[] = [
    { of: 'user', record: { id, title, disabled: false, deleted: false } },
    {
      of: 'binding',
      record: {
        id,
        principal: { kind: 'user', id },
        role: SYSTEM_ADMIN,
        scope: {},
        effect: 'allow',
        expiresAt,
        breakGlass: true,
      },
    },
  ]
  return records.map((entry) => ({
    key: recordKey(entry.of, entry.record.id),
    value: encodeRecord(entry),
  }))
}
