/** `iam.v1.IamAudit`: who did what, read from the chains of the nodes. */

import { MAX_PAGE_RECORDS } from '../../actors/iam/audit/protocol.ts'
import { nodeName } from '../../base/ids.ts'
import type { Checkpoint } from '../../core/iam/audit/checkpoint.ts'
import { ANY_RECORD, type AuditFilter } from '../../core/iam/audit/filter.ts'
import type { AuditQuery } from '../../core/iam/audit/page.ts'
import type { AuditKind, AuditOutcome, AuditRecord } from '../../core/iam/audit/record.ts'
import { bad, good, type Outcome, type Problem } from '../../core/iam/outcome.ts'
import { ActionPattern, MalformedPolicy } from '../../core/iam/pattern.ts'
import { type Method, service } from '../../rpc/grpc/service.ts'
import type { Status } from '../../rpc/grpc/status.ts'
import {
  type AuditFilter as AskedFilter,
  type AuditChain,
  IamAuditDefinition,
  type ListAuditRequest,
  type AuditRecord as ToldRecord,
} from '../../rpc/proto/iam/v1/audit.ts'
import { toNumber } from '../chainfire/kv-requests.ts'
import type { AuditClient } from './state/audit-client.ts'
import { statusOf } from './statuses.ts'

const USUAL = 100
/** No node's chain. */
const ADMIN = 'admin'
const NAME_MAX = 256
const NODE_NAME_MAX = 64
const KINDS: readonly AuditKind[] = ['authn', 'authz', 'token', 'admin', 'audit']
const OUTCOMES: readonly AuditOutcome[] = ['allowed', 'denied', 'failed']

export function auditService(audit: AuditClient): readonly Method[] {
  /** A client would retry a misspelt name until its deadline if it were reported as unavailable. */
  async function whyNot(node: string, problem: Problem): Promise<Problem> {
    const known = await audit.chains()
    if (!known.ok || known.value.some((it) => chainOf(it).node === node)) return problem
    return { reason: 'not-found', text: `no node named ${node} has an audit chain`, field: 'node' }
  }

  return service(IamAuditDefinition, {
    async listAudit(request) {
      const read = readOf(request)
      if (!read.ok) return statusOf(read.problem)
      const node = request.node === '' ? audit.node : nodeName(request.node)
      const page = await (node === ADMIN
        ? audit.readAdmin(read.value)
        : audit.read(node, read.value))
      if (!page.ok)
        return statusOf(node === ADMIN ? page.problem : await whyNot(node, page.problem))
      const { records, damaged, next = 0 } = page.value
      return {
        records: records.map(([number, record]) => toldOf(number, record)),
        damaged: damaged.map(BigInt),
        next: BigInt(next),
        node,
      }
    },

    async listChains(): Promise<{ chains: AuditChain[] } | Status> {
      const told = await audit.chains()
      if (!told.ok) return statusOf(told.problem)
      return { chains: told.value.map(chainOf) }
    },
  })
}

function readOf(request: ListAuditRequest): Outcome<AuditQuery> {
  const { filter, newestFirst, from, limit } = request
  const asked = filter === undefined ? good(ANY_RECORD) : filterOf(filter)
  if (!asked.ok) return asked
  if (request.node.length > NODE_NAME_MAX) return bad('invalid', 'no name is so long', 'node')
  if (limit > MAX_PAGE_RECORDS) return bad('invalid', `${MAX_PAGE_RECORDS} at most`, 'limit')
  return good({
    filter: asked.value,
    order: newestFirst ? 'newest' : 'oldest',
    from: from === 0n ? undefined : toNumber(from),
    limit: limit === 0 ? USUAL : limit,
  })
}

function filterOf(asked: AskedFilter): Outcome<AuditFilter> {
  const { fromMs, toMs, principal, action } = asked
  const kind = KINDS.find((each) => each === asked.kind)
  const outcome = OUTCOMES.find((each) => each === asked.outcome)
  if (kind === undefined && asked.kind !== '') {
    return bad('invalid', `one of ${KINDS.join(', ')}`, 'filter.kind')
  }
  if (outcome === undefined && asked.outcome !== '') {
    return bad('invalid', `one of ${OUTCOMES.join(', ')}`, 'filter.outcome')
  }
  if (principal.length > NAME_MAX) return bad('invalid', 'no name is so long', 'filter.principal')
  const wrong = action === '' ? undefined : whyNoPattern(action)
  if (wrong !== undefined) return bad('invalid', wrong, 'filter.action')
  return good({
    fromMs: fromMs === 0n ? undefined : toNumber(fromMs),
    toMs: toMs === 0n ? undefined : toNumber(toMs),
    kind,
    principal: principal || undefined,
    action: action || undefined,
    outcome,
  })
}

function whyNoPattern(action: string): string | undefined {
  try {
    new ActionPattern(action)
    return undefined
  } catch (error) {
    if (error instanceof MalformedPolicy) return error.message
    throw error
  }
}

function toldOf(number: number, record: AuditRecord): ToldRecord {
  const { principal, resource, details } = record
  return {
    number: BigInt(number),
    atMs: BigInt(record.atMs),
    kind: record.kind,
    principal: principal === undefined ? '' : `${principal.kind}/${principal.id}`,
    action: record.action,
    resource: resource === undefined ? '' : `${resource.kind}/${resource.id}`,
    resourceEnd: resource?.end,
    org: resource?.org ?? '',
    project: resource?.project ?? '',
    outcome: record.outcome,
    reason: record.reason,
    rule: record.rule ?? '',
    role: record.role ?? '',
    revision: BigInt(record.revision),
    source: record.source,
    count: BigInt(record.count),
    untilMs: BigInt(record.untilMs),
    details: Object.fromEntries(Object.entries(details).map(([name, value]) => [name, `${value}`])),
  }
}

function chainOf({ chain, seq, atMs }: Checkpoint): AuditChain {
  const [node = '', incarnation = ''] = chain.split('/')
  return { node, incarnation, signed: BigInt(seq), signedMs: BigInt(atMs) }
}
