/** The IAM client: authorization, policy records and the audit log. See proto/iam/v1/iam.proto. */

import { status } from '@grpc/grpc-js'
import {
  type AuditChain,
  type AuditFilter,
  type AuditRecord,
  IamAuditDefinition,
  type ListAuditRequest,
  type ListAuditResponse,
} from '../../../generated/proto/iam/v1/audit.ts'
import {
  type AuthorizeRequest,
  type AuthorizeResponse,
  type ChangeRequest,
  type ChangeResponse,
  type ExplainResponse,
  type GetRequest,
  IamAdminDefinition,
  IamAuthzDefinition,
  type ListRequest,
  type ListResponse,
  type Operation,
  type SimulateRequest,
  type SimulateResponse,
  type WhatCanRequest,
  type WhatCanResponse,
  type WhoCanRequest,
  type WhoCanResponse,
  type Record as WireRecord,
} from '../../../generated/proto/iam/v1/iam.ts'
import type { PolicyRecord, RecordKind } from '../../core/iam/policy/records.ts'
import { policyRecordOf, wireRecord } from '../../formats/iam/records.ts'
import type { CredentialOptions, Endpoints } from '../endpoints.ts'
import { CallFailed } from '../failure.ts'

const PAGE_SIZE = 1_000

/** A record and the revision of its last change, which is 0 for a built-in record. */
export interface StoredRecord {
  readonly record: PolicyRecord
  readonly revision: number
}

const storedRecordOf = (record: WireRecord): StoredRecord => ({
  record: policyRecordOf(record),
  revision: Number(record.revision),
})

const AUTHZ = IamAuthzDefinition
const ADMIN = IamAdminDefinition
const AUDIT = IamAuditDefinition

export interface Change {
  readonly record: PolicyRecord
  /** For an update, the revision that the record must still have. Undefined to create it. */
  readonly revision?: number
}

export class Iam {
  readonly #endpoints: Endpoints
  readonly #reason: string

  constructor(endpoints: Endpoints, reason = '') {
    this.#endpoints = endpoints
    this.#reason = reason
  }

  /** Returns a client that records `reason` in the audit log with each change. */
  withReason(reason = ''): Iam {
    return new Iam(this.#endpoints, reason)
  }

  authorize(request: AuthorizeRequest, credential?: CredentialOptions): Promise<AuthorizeResponse> {
    return this.#endpoints.read(AUTHZ.fullName, AUTHZ.methods.authorize, request, { credential })
  }

  async batchAuthorize(
    requests: readonly AuthorizeRequest[],
  ): Promise<readonly AuthorizeResponse[]> {
    const request = { requests, consistency: undefined }
    return (await this.#endpoints.read(AUTHZ.fullName, AUTHZ.methods.batchAuthorize, request))
      .responses
  }

  explain(request: AuthorizeRequest): Promise<ExplainResponse> {
    return this.#endpoints.read(AUTHZ.fullName, AUTHZ.methods.explain, request)
  }

  whoCan(request: WhoCanRequest): Promise<WhoCanResponse> {
    return this.#endpoints.read(AUTHZ.fullName, AUTHZ.methods.whoCan, request)
  }

  whatCan(request: WhatCanRequest): Promise<WhatCanResponse> {
    return this.#endpoints.read(AUTHZ.fullName, AUTHZ.methods.whatCan, request)
  }

  simulate(request: SimulateRequest): Promise<SimulateResponse> {
    return this.#endpoints.read(AUTHZ.fullName, AUTHZ.methods.simulate, request)
  }

  get(request: GetRequest): Promise<WireRecord> {
    return this.#endpoints.read(ADMIN.fullName, ADMIN.methods.get, request)
  }

  list(request: ListRequest): Promise<ListResponse> {
    return this.#endpoints.read(ADMIN.fullName, ADMIN.methods.list, request)
  }

  /** Returns one page of audit records. */
  listAudit(request: ListAuditRequest): Promise<ListAuditResponse> {
    return this.#endpoints.read(AUDIT.fullName, AUDIT.methods.listAudit, request)
  }

  async listChains(): Promise<readonly AuditChain[]> {
    return (await this.#endpoints.read(AUDIT.fullName, AUDIT.methods.listChains, {})).chains
  }

  /**
   * Applies the request's operations to the policy atomically. The request is retried only if it
   * certainly was not applied.
   */
  async change(request: ChangeRequest): Promise<ChangeResponse> {
    const { fullName, methods } = ADMIN
    return (await this.#endpoints.write(fullName, methods.change, request)).response
  }

  /** Iterates over all records of a kind, optionally within an org or project. */
  async *records(kind: RecordKind, within = ''): AsyncGenerator<StoredRecord, void, void> {
    for (let pageToken = ''; ; ) {
      const page = await this.list({ kind, within, pageSize: PAGE_SIZE, pageToken })
      for (const record of page.records) yield storedRecordOf(record)
      if (page.nextPageToken === '') return
      pageToken = page.nextPageToken
    }
  }

  async record(kind: RecordKind, id: string): Promise<StoredRecord> {
    return storedRecordOf(await this.get({ kind, id }))
  }

  /** Creates the records atomically, and returns them with their revisions. */
  create(...records: readonly PolicyRecord[]): Promise<readonly StoredRecord[]> {
    return this.write(records.map((record) => ({ record })))
  }

  /** Replaces a record. Fails if the record has changed since `stored.revision`. */
  async update(stored: StoredRecord): Promise<StoredRecord> {
    const [updated] = await this.write([stored])
    return updated as StoredRecord
  }

  /**
   * Creates and updates records atomically. A change with a `revision` is an update, and the record
   * must still have that revision.
   */
  async write(changes: readonly Change[]): Promise<readonly StoredRecord[]> {
    const operations = changes.map(
      ({ record, revision }): Operation => ({
        does: {
          $case: revision === undefined ? 'create' : 'update',
          value: wireRecord(record, revision ?? 0),
        },
      }),
    )
    return (await this.change({ operations, reason: this.#reason })).records.map(storedRecordOf)
  }

  async remove(kind: RecordKind, id: string): Promise<void> {
    const operation: Operation = { does: { $case: 'delete', value: { kind, id, revision: 0n } } }
    await this.change({ operations: [operation], reason: this.#reason })
  }
}

export type { AuditRecord }

export interface AuditQuery {
  /** A node name, or `admin` for administrative changes. */
  readonly node: string
  readonly filter: Partial<AuditFilter>
  readonly newestFirst: boolean
}

const ANY: AuditFilter = { fromMs: 0n, toMs: 0n, kind: '', principal: '', action: '', outcome: '' }
const AUDIT_PAGE_SIZE = 1000
/** How often a listing may reach the end of a log, only to find that the log has grown. */
const MAX_AUDIT_ROUNDS = 10

/**
 * Iterates over the matching audit records. Calls `onDamaged` for each record that cannot be read.
 *
 * A full log moves the old records that it keeps to its end, so a listing that stopped at the
 * original end could miss them. This one follows the end, and throws `CallFailed` if it cannot
 * catch up.
 */
export async function* auditRecords(
  iam: Iam,
  query: AuditQuery,
  onDamaged: (node: string, number: bigint) => void,
): AsyncGenerator<AuditRecord, void, void> {
  const filter = { ...ANY, ...query.filter }
  let from = 0n
  let end = 0n
  let rounds = 0
  do {
    const page = await iam.listAudit({ ...query, filter, from, limit: AUDIT_PAGE_SIZE })
    yield* page.records
    for (const number of page.damaged) onDamaged(page.node, number)
    from = page.next
    if (query.newestFirst || from <= end) continue
    const { node } = page
    if (++rounds > MAX_AUDIT_ROUNDS) {
      const text = `the listing is incomplete, because the audit log of ${node} grows as fast as it is read; read it faster, for example into a file, or try again later`
      throw new CallFailed('', status.ABORTED, text, 'not-done')
    }
    const newest = await iam.listAudit({ node, filter: ANY, newestFirst: true, from: 0n, limit: 1 })
    end = newest.records[0]?.number ?? from
  } while (from !== 0n)
}
