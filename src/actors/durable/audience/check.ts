/** Runs users' code for a member: whether it may stay, what its value is, and whether its broadcast is valid. */

import { sha256OfText } from '../../../base/crypto.ts'
import { parseJson } from '../../../base/json.ts'
import { runQuery } from '../../../core/durable/apply.ts'
import { readConnection } from '../../../core/durable/connections.ts'
import { type AccessRequest, durableCallerOf } from '../../../core/durable/end-users.ts'
import { checkStoredIam, roleOf, unknownKind } from '../../../core/durable/iam.ts'
import type { ActorRecord } from '../../../core/durable/record.ts'
import type { CallOutcome, Rejected } from '../../../core/durable/run.ts'
import type { ActorId } from '../../../core/durable/types.ts'
import { exceptionOf } from '../code/exception.ts'
import { broadcastData } from '../code/handler-context.ts'
import { rejected, type UserCode } from '../code/invoke.ts'
import type { DurableActor } from '../definition.ts'
import type { HostEnvironment } from '../host/environment.ts'
import type { Grant, Member } from './member.ts'
import type { Value } from './outlet.ts'

/** Only a member that stays has a grant. */
export type Verdict =
  | { readonly grant: Grant; readonly value: Value }
  | { readonly grant?: undefined; readonly outcome: CallOutcome }

/** By query and input: the results that do not depend on the caller. */
export type SharedResults = Map<string, Value | CallOutcome>

export interface CheckServices {
  readonly environment: HostEnvironment
  readonly code: UserCode
}

const DELETED = rejected('not-found', 'the actor was deleted, and its connections with it')
/** Returned for a run that has missed rows, whose verdict is discarded. */
const MISSED = rejected('unavailable', 'rows were missed')

export const shortValue = (text: string): Value => ({ text, digest: text })

/** `grant` is the member's, if that still holds. The verdict counts only if no row was missed. */
export function checkMember(
  member: Member,
  grant: Grant | undefined,
  { record, results }: { readonly record: ActorRecord; readonly results: SharedResults },
  services: CheckServices,
): Verdict {
  const granted = grant ?? admit(member, record, services)
  if ('code' in granted) return { outcome: granted }
  const { type } = member.request
  if (type === 'connect') return { grant: granted, value: shortValue(JSON.stringify(member.id)) }
  if (type !== 'watch') return { grant: granted, value: shortValue(`${record.lastEvent}`) }
  const result = watch(member, record, results, services)
  return 'digest' in result ? { grant: granted, value: result } : { outcome: result }
}

function admit(member: Member, record: ActorRecord, services: CheckServices): Grant | Rejected {
  const { environment, code } = services
  const { actor, type, name, input, user } = member.request
  const definition = code.kinds.get(actor.kind)
  if (definition === undefined) return rejected('not-found', unknownKind(actor.kind))
  const formerTask = record.formerLife?.lastSequence ?? 0
  const grant = { state: false, rows: false, broadcasts: [] as string[], formerTask }
  const ask = (operation: Pick<AccessRequest, 'type' | 'name'>): Rejected | undefined => {
    if (user === undefined) return undefined
    const decision = environment.authorize({ actor, user, input, ...operation }, record)
    if (decision.type === 'missed') return MISSED
    grant.state ||= decision.state
    grant.rows ||= decision.rows
    return decision.denial
  }
  const denial = ask({ type: type === 'watch' ? 'call' : type, name })
  if (denial !== undefined) return denial
  const problem = checkStoredIam(actor.kind, definition, record) ?? checkTarget(definition, member)
  if (problem !== undefined) return rejected(problem.code, problem.text)
  if (type !== 'connect') return grant
  if (readConnection(record, environment.rows, member.id) === undefined) return DELETED
  for (const name of definition.clientBroadcasts ?? []) {
    if (ask({ type: 'broadcast', name }) === undefined) grant.broadcasts.push(name)
  }
  return grant
}

/** Returns a problem if the kind lacks the query or the effect. */
function checkTarget(definition: DurableActor, { request: { type, name } }: Member) {
  const { kind, handlers } = definition
  if (type === 'watch' && roleOf(definition, name) !== 'query')
    return rejected('not-found', `${kind} has no query ${name}; only a query can be watched`)
  const streams = Object.values(handlers).flatMap(({ effect }) =>
    effect?.chunk ? effect.name : [],
  )
  if (type === 'stream' && !streams.includes(name)) {
    const known = [...new Set(streams)].join(', ') || 'none'
    return rejected('not-found', `${kind} has no effect ${name} with a chunk; it has: ${known}`)
  }
  return undefined
}

function watch(
  { request }: Member,
  record: ActorRecord,
  results: SharedResults,
  { environment }: CheckServices,
): Value | CallOutcome {
  const { actor, name: handler, input, access } = request
  const key = `${access?.permission} ${handler} ${input}`
  const known = results.get(key)
  if (known !== undefined) return known
  let isShared = true
  const onCallerRead = (): void => {
    isShared = false
  }
  const caller = durableCallerOf(request)
  const query = { ...actor, handler, input, source: 'call', caller, access, onCallerRead } as const
  const outcome = runQuery(record, query, environment)
  if (outcome.type === 'missed') return MISSED
  const result =
    outcome.type === 'returned'
      ? { text: outcome.reply, digest: sha256OfText(outcome.reply) }
      : outcome
  if (isShared) results.set(key, result)
  return result
}

/** Returns what the schema lets through of a client's broadcast. A schema is users' code too. */
export function checkBroadcast(code: UserCode, actor: ActorId, name: string, data: string) {
  const label = { ...actor, handler: `broadcast ${name}`, input: data }
  const suspension = code.suspensionOf?.(label)
  if (suspension !== undefined) return rejected('unavailable', suspension)
  const definition = code.kinds.get(actor.kind) as DurableActor
  try {
    return code.run(label, () => broadcastData(definition, name, parseJson(data)))
  } catch (error) {
    return rejected('invalid', exceptionOf(error).message)
  }
}
