/** Asks a kind's `authorize` function about an end user's request. Whatever goes wrong, the request is refused. */

import { parseJson } from '../../../base/json.ts'
import {
  type AccessRequest,
  type Decision,
  denied,
  endUserOf,
} from '../../../core/durable/end-users.ts'
import { abbreviate } from '../../../core/durable/limits.ts'
import type { ActorRecord } from '../../../core/durable/record.ts'
import type { Rejected } from '../../../core/durable/run.ts'
import type { Operation } from '../../../core/durable/types.ts'
import type { DurableActor } from '../definition.ts'
import type { ActiveActor } from '../host/active-actor.ts'
import { exceptionOf } from './exception.ts'
import { checkVersion, loadState, rejected, type UserCode } from './invoke.ts'
import { RowAccess } from './row-access.ts'
import { observed, rejectPromise } from './values.ts'

const AUTHORIZE = 'authorize'

export interface Authorization extends Decision {
  /** For the node's log. An end user does not see it. */
  readonly exception?: { readonly error: string; readonly stack: string }
}

/** Never throws, and changes nothing. The result counts only if no row was missed. */
export function authorize(
  code: UserCode,
  request: AccessRequest,
  record: ActorRecord,
  active: ActiveActor,
): Authorization {
  const { kind, key } = request.actor
  const definition = code.kinds.get(kind)
  if (definition?.authorize === undefined)
    return refusal(
      denied(
        `${kind} is closed to end users: there is no such kind, or it has no authorize function`,
      ),
    )
  const label = { kind, key, handler: AUTHORIZE, input: request.user.id + request.input }
  const suspension = code.suspensionOf?.(label)
  if (suspension !== undefined) return refusal(rejected('unavailable', suspension))
  const mismatch = checkVersion(definition, key, record)
  if (mismatch !== undefined) return refusal(mismatch)
  try {
    return code.run(label, () => decide(definition, request, record, active))
  } catch (error) {
    const exception = { error: exceptionOf(error).message, stack: code.stackOf(error) }
    return { ...refusal(denied(`authorize of ${kind} has failed; see the node's log`)), exception }
  } finally {
    active.state?.rollback()
  }
}

/** It may be otherwise once the actor has changed. */
export const refusal = (denial: Rejected): Decision => ({
  type: 'decided',
  denial,
  state: true,
  rows: true,
})

function decide(
  definition: DurableActor,
  request: AccessRequest,
  record: ActorRecord,
  active: ActiveActor,
): Decision {
  active.state ??= loadState(definition, record)
  const read = { state: false, rows: false }
  const access = new RowAccess({
    definition,
    actor: active,
    table: record,
    check(isWrite) {
      if (isWrite) throw new TypeError('authorize can only read')
      read.rows = true
    },
  })
  const members = {
    user: endUserOf(request.user),
    key: request.actor.key,
    operation: operationOf(request),
    state: active.state.begin(true),
    collections: access.collections,
  }
  const answer = definition.authorize?.(
    observed(members, (name) => {
      read.state ||= name === 'state'
    }) as never,
  )
  rejectPromise(AUTHORIZE, answer)
  const problem = access.incompatibility ?? access.excess?.message
  if (problem !== undefined) throw new Error(problem)
  return { type: 'decided', denial: answer === true ? undefined : denialOf(request), ...read }
}

function operationOf({ type, name, input }: AccessRequest): Operation {
  if (type === 'call') return { type, name, input: parseJson(input) }
  return type === 'broadcast' || type === 'stream' ? { type, name } : { type }
}

function denialOf({ user, type, name, actor }: AccessRequest): Rejected {
  const what = name === '' ? `${type} to` : `${type} ${name} on`
  return denied(abbreviate(`the user ${user.id} may not ${what} ${actor.kind}/${actor.key}`))
}
