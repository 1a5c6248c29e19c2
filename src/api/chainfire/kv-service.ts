import { assert } from '../../base/assert.ts'
import { checkTxn as checkTxnKeys } from '../../core/chainfire/kv/txn-check.ts'
import { onlyReads } from '../../core/chainfire/kv/txn-scan.ts'
import type { Command, CommandResult } from '../../core/chainfire/kv/types.ts'
import { type Method, service } from '../../rpc/grpc/service.ts'
import { Status } from '../../rpc/grpc/status.ts'
import { KVDefinition, type PutResponse } from '../../rpc/proto/etcdserverpb/kv.ts'
import type { Chainfire, Outcome } from '../chainfire/router/chainfire.ts'
import { checkDelete, checkPut, checkRange, checkSize, checkTxn } from './checks.ts'
import { REFUSALS, statusOf } from './errors.ts'
import { headerOf } from './header.ts'
import { deleteRangeFrom, putFrom, rangeFrom, toNumber, txnFrom } from './kv-requests.ts'
import {
  deleteRangeResponseOf,
  putResponseOf,
  rangeResponseOf,
  txnResponseOf,
} from './kv-responses.ts'
import { leaseAccess } from './lease-access.ts'
import type { ServiceParts } from './services.ts'

export function kvService(parts: ServiceParts): readonly Method[] {
  const { chainfire, membership, limits } = parts

  function putAnswer(outcome: Outcome<CommandResult> | Status): PutResponse | Status {
    const result = resultOf(outcome, 'put')
    if (result instanceof Status) return result
    return putResponseOf(headerOf(membership, result.header), result.value.response)
  }

  return service(KVDefinition, {
    async range(request) {
      const refused = checkRange(request)
      if (refused) return refused
      const outcome = await chainfire.range(rangeFrom(request))
      if (!outcome.ok) return statusOf(outcome)
      return rangeResponseOf(headerOf(membership, outcome.header), outcome.value)
    },

    // Not async: the suspended function would retain the value until the reply.
    put(request, call) {
      const refused = checkPut(request) ?? checkSize(call, limits.maxRequestBytes)
      if (refused) return Promise.resolve(refused)
      if (request.lease !== 0n)
        return leaseAccess(parts, call).put(putFrom(request)).then(putAnswer)
      call.keepsNothing = true
      return chainfire.write({ op: 'put', request: putFrom(request) }).then(putAnswer)
    },

    async deleteRange(request, call) {
      const refused = checkDelete(request) ?? checkSize(call, limits.maxRequestBytes)
      if (refused) return refused
      const done = await chainfire.write({ op: 'delete-range', request: deleteRangeFrom(request) })
      const result = resultOf(done, 'delete-range')
      if (result instanceof Status) return result
      return deleteRangeResponseOf(headerOf(membership, result.header), result.value.response)
    },

    async txn(request, call) {
      const refused = checkTxn(request, limits.maxTxnOps)
      if (refused) return refused
      const txn = txnFrom(request)
      if (checkTxnKeys(txn, limits.maxTxnOps) === 'duplicate-key') return REFUSALS.duplicateKey
      const tooLarge = checkSize(call, limits.maxRequestBytes)
      if (tooLarge) return tooLarge
      if (onlyReads(txn)) {
        const read = await chainfire.view(txn)
        if (!read.ok) return statusOf(read)
        return txnResponseOf(headerOf(membership, read.header), read.value)
      }
      const result = resultOf(await leaseAccess(parts, call).txn(txn), 'txn')
      if (result instanceof Status) return result
      return txnResponseOf(headerOf(membership, result.header), result.value.response)
    },

    async compact(request) {
      const revision = toNumber(request.revision)
      const result = resultOf(await chainfire.write({ op: 'compact', revision }), 'compact')
      if (result instanceof Status) return result
      if (request.physical) {
        const scrubbed = await scrubbedBehind(chainfire, revision)
        if (!scrubbed.ok) return statusOf(scrubbed)
      }
      return { header: headerOf(membership, result.header) }
    },
  })
}

/** Waits for the physical compaction without a timeout. The client has its own deadline. */
async function scrubbedBehind(chainfire: Chainfire, revision: number): Promise<Outcome<undefined>> {
  for (;;) {
    const outcome = await chainfire.scrubbed(revision)
    const late = !outcome.ok && 'unavailable' in outcome && outcome.unavailable === 'timeout'
    if (!late) return outcome
  }
}

type ResultOf<Op extends Command['op']> = Extract<CommandResult, { readonly op: Op }>
type Done<Op extends Command['op']> = Extract<Outcome<ResultOf<Op>>, { readonly ok: true }>

/** Narrows an outcome to the result of `op`, or converts its failure to a status. */
export function resultOf<Op extends Command['op']>(
  outcome: Outcome<CommandResult> | Status,
  op: Op,
): Done<Op> | Status {
  if (outcome instanceof Status) return outcome
  if (!outcome.ok) return statusOf(outcome)
  if (outcome.value.op === 'error') return statusOf(outcome.value)
  assert(outcome.value.op === op, `a ${op} command returned a ${outcome.value.op} result`)
  return outcome as Done<Op>
}
