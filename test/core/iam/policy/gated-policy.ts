/** A policy with the gate's rules in front of it, as a node has it, but without I/O and with a settable time. */

import { wantedBy } from '../../../../src/api/gate/rules/iam.ts'
import {
  recordBytes,
  recordIn,
  recordKey,
  wireRecord,
} from '../../../../src/api/iam/formats/records.ts'
import { decide } from '../../../../src/core/iam/decide.ts'
import type { Outcome } from '../../../../src/core/iam/outcome.ts'
import { PolicyBook } from '../../../../src/core/iam/policy/book.ts'
import { change, type Operation } from '../../../../src/core/iam/policy/change.ts'
import {
  checkIssuer,
  checkNewCredential,
  checkRevocation,
} from '../../../../src/core/iam/policy/credentials.ts'
import type { Giver } from '../../../../src/core/iam/policy/holding.ts'
import {
  homeOf,
  type PolicyRecord,
  prefixOf,
  type RecordKind,
} from '../../../../src/core/iam/policy/records.ts'
import type {
  Binding,
  Guardrail,
  Permission,
  PrincipalRef,
  ResourceRef,
  Scope,
} from '../../../../src/core/iam/types.ts'

export const ACME: Scope = { org: 'acme' }
export const SHOP: Scope = { org: 'acme', project: 'shop' }

export const create = (record: PolicyRecord): Operation => ({ does: 'create', record })
export const update = (record: PolicyRecord): Operation => ({ does: 'update', record, revision: 0 })
export const remove = (of: RecordKind, id: string): Operation => ({
  does: 'delete',
  of,
  id,
  revision: 0,
})

export const may = (...actions: readonly string[]): Permission => ({ actions, resources: ['*'] })

export const bound = (
  name: string,
  principal: PrincipalRef,
  role: string,
  scope: Scope,
  more: Partial<Binding> = {},
): PolicyRecord => ({
  of: 'binding',
  record: { id: prefixOf(scope) + name, principal, role, scope, effect: 'allow', ...more },
})

export const guardrail = (
  name: string,
  scope: Scope,
  permission: Permission,
  more: Partial<Guardrail> = {},
): PolicyRecord => ({
  of: 'guardrail',
  record: { id: prefixOf(scope) + name, scope, kind: 'deny', permissions: [permission], ...more },
})

export const group = (id: string, ...members: readonly PrincipalRef[]): PolicyRecord => ({
  of: 'group',
  record: { id, title: '', members, deleted: false },
})

export const switched = (id: string, disabled: boolean): PolicyRecord => ({
  of: 'user',
  record: { id, title: '', disabled, deleted: false },
})

/** Each call returns `done`, or the reason for the rejection. */
export class GatedPolicy {
  readonly book = new PolicyBook()
  nowMs = 10
  /** The message of the last rejected change. */
  error = ''

  constructor(records: readonly PolicyRecord[]) {
    for (const record of records) this.store(record)
  }

  /** Writes a record unchecked, as bootstrap and recovery do, through the stored format. */
  store(record: PolicyRecord): void {
    const stored = recordIn(recordKey(record.of, record.record.id), recordBytes(record))
    this.book.put(stored as PolicyRecord, this.book.revision + 1)
  }

  allows(principal: PrincipalRef, action: string, resource: ResourceRef): boolean {
    const context = { nowMs: this.nowMs }
    const asked = { principal, action, context, ...this.book.tenancy.located(resource) }
    return decide(this.book.snapshot, asked).allowed
  }

  change(caller: PrincipalRef, ...operations: readonly Operation[]): string {
    const wanted = operations.flatMap((it) =>
      wantedBy({
        does:
          it.does === 'delete'
            ? { $case: 'delete', value: { kind: it.of, id: it.id, revision: 0n } }
            : { $case: it.does, value: wireRecord(it.record, 0) },
      }),
    )
    if (!wanted.every(({ action, resource }) => this.allows(caller, action, resource)))
      return 'gate'
    const done = change(this.book, operations, this.giver(caller))
    if (!done.ok) {
      this.error = done.problem.text
      return done.problem.reason
    }
    for (const { of, id, now } of done.draft.changes) {
      if (now === undefined) this.book.remove(of, id, this.book.revision + 1)
      else this.store(now)
    }
    return 'done'
  }

  createKey(caller: PrincipalRef, principal: PrincipalRef): string {
    const key = { principal, scope: '', expiresMs: this.nowMs + 1 }
    return this.#gated(caller, 'iam:credential:create', principal, (giver) =>
      checkNewCredential(this.book, giver, key, {
        untilMs: Number.POSITIVE_INFINITY,
        isRenewable: false,
      }),
    )
  }

  revokeAll(caller: PrincipalRef, principal: PrincipalRef): string {
    const action = 'iam:token:revoke-all'
    return this.#gated(caller, action, principal, (giver) =>
      checkRevocation(this.book, giver, principal, action),
    )
  }

  putIssuer(caller: PrincipalRef, id: string): string {
    return this.#gated(caller, 'iam:issuer:update', { kind: 'system', id: 'cluster' }, (giver) =>
      checkIssuer(this.book, giver, id),
    )
  }

  giver(principal: PrincipalRef): Giver {
    return { principal, snapshot: this.book.snapshot, ceiling: undefined, nowMs: this.nowMs }
  }

  #gated(
    caller: PrincipalRef,
    action: string,
    on: ResourceRef,
    check: (giver: Giver) => Outcome<undefined>,
  ): string {
    if (!this.allows(caller, action, { ...on, ...homeOf(on.id) })) return 'gate'
    const checked = check(this.giver(caller))
    return checked.ok ? 'done' : checked.problem.reason
  }
}
