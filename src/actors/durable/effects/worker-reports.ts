/**
 * Applies what workers report. Unlike an attempt on a node, a worker is not trusted to check values or to decide on a retry,
 * so the host does that, and then goes on as with any other report.
 */

import { strictJson } from '../../../base/json.ts'
import { causesOf } from '../../../core/durable/causes.ts'
import { MAX_CHUNKS } from '../../../core/durable/chunk-log.ts'
import { renewed } from '../../../core/durable/effects.ts'
import { abbreviate, MAX_BROADCAST_BYTES } from '../../../core/durable/limits.ts'
import {
  isCurrent,
  type LeasedTask,
  type ReportOutcome,
  type RoutedReport,
} from '../../../core/durable/queues.ts'
import type { ActorRecord } from '../../../core/durable/record.ts'
import { addSaved } from '../../../core/durable/saved.ts'
import { readTask, replaceTask } from '../../../core/durable/tasks.ts'
import type { ActorId, AttemptResult } from '../../../core/durable/types.ts'
import type { Audiences } from '../audience/audiences.ts'
import { exceptionOf } from '../code/exception.ts'
import { rejected, type UserCode } from '../code/invoke.ts'
import { applySchema, boundedJson, decodeFromClient, type Parsed } from '../code/values.ts'
import type { Effect } from '../effect.ts'
import type { HostEnvironment } from '../host/environment.ts'
import { encodeOutput, unstorable } from './attempt.ts'
import type { Offers } from './offers.ts'
import { renewMsOf } from './take.ts'

/** Undefined if rows were missed. */
type Applied = { readonly record: ActorRecord; readonly outcome: ReportOutcome } | undefined

/** It is the same whether or not there is such an actor. */
const OVER = rejected(
  'withdrawn',
  'the attempt is over: it has ended, timed out, or been cancelled or replaced',
)
const FAILURE = 'the body must be like { "message": "…" }, and may have a "code" and "data"'

export interface WorkerReportsOptions {
  readonly environment: HostEnvironment
  readonly code: UserCode
  readonly audiences: Pick<Audiences, 'publish'>
  readonly offers: Pick<Offers, 'onRenewed'>
}

/** A report whose attempt is the present one of its task. */
interface Current {
  readonly record: ActorRecord
  readonly actor: ActorId
  readonly task: LeasedTask
  readonly report: RoutedReport
}

export class WorkerReports {
  readonly #options: WorkerReportsOptions

  constructor(options: WorkerReportsOptions) {
    this.#options = options
  }

  apply(record: ActorRecord, report: RoutedReport): Applied {
    const { environment, code } = this.#options
    const { id, queue, type } = report
    const task = readTask(record, environment.rows, id.task)
    if (environment.rows.hasMissed) return undefined
    if (!isCurrent(task, id, queue)) {
      environment.mark('durable.late-report')
      return { record, outcome: OVER }
    }
    const current = { record, actor: id.actor, task, report }
    const effect = code.kinds.get(id.actor.kind)?.handlers[task.handler]?.effect
    const isEnd = type === 'complete' || type === 'fail'
    // An end may have been on its way for as long as the cluster was down.
    if (!isEnd && environment.nowMs >= task.worker.deadlineMs) return this.#timeOut(current)
    if (type === 'renew') return this.#renew(current, effect)
    if (type === 'save') return this.#save(current)
    if (effect === undefined) {
      const text = `the deployed code has no effect for ${id.actor.kind}.${task.handler}`
      return { record, outcome: rejected('unavailable', text) }
    }
    if (type === 'publish') return { record, outcome: this.#publish(current, effect) }
    const result = type === 'fail' ? failureOf(report.body) : this.#outputOf(current, effect)
    return typeof result === 'string' ? invalid(record, result) : this.#end(current, effect, result)
  }

  #accepted(task: LeasedTask, needsEarlier = false): ReportOutcome {
    const { nowMs, limits } = this.#options.environment
    return { type: 'accepted', renewMs: renewMsOf(task, nowMs, limits), needsEarlier }
  }

  #timeOut({ record, actor, task }: Current): Applied {
    const after = this.#options.environment.timeOut(record, actor, task)
    return after && { record: after === 'missing' ? record : after, outcome: OVER }
  }

  #renew({ record: before, task }: Current, effect: Effect | undefined): Applied {
    const { environment, offers } = this.#options
    const record = replaceTask(before, environment.rows, task, renewed(task, environment))
    environment.keepRows()
    if (effect !== undefined) offers.onRenewed(task.worker.queue, effect.name, task.worker.name)
    return { record, outcome: this.#accepted(task) }
  }

  #save({ record, task, report: { name, number, body } }: Current): Applied {
    const given = decodeFromClient(body, 'value', abbreviate(name, 100))
    if ('error' in given) return invalid(record, given.error)
    const value = { name, number, json: strictJson(given.value, 'value') }
    const added = addSaved(record, task, value, this.#options.environment)
    if (typeof added === 'string') return invalid(record, added)
    return added && { record: added, outcome: this.#accepted(task) }
  }

  #publish({ actor, task, report }: Current, effect: Effect): ReportOutcome {
    const texts = this.#withSchemas(actor, effect, report.body, () => chunksOf(effect, report.body))
    if (texts instanceof Error) return rejected('invalid', texts.message)
    const chunks = {
      name: effect.name,
      from: report.number,
      texts,
      isWhole: !report.hasEarlier,
      isDone: false,
    }
    const fits = this.#options.audiences.publish({
      actor,
      task: task.id,
      attempt: task.attempts,
      chunks,
    })
    return this.#accepted(task, !fits)
  }

  /** The work is done, so even an output that is not JSON ends the effect. */
  #outputOf({ actor, report: { body } }: Current, effect: Effect): AttemptResult {
    const encode = () => encodeOutput(effect, unwrap(decodeFromClient(body, 'output', effect.name)))
    const reply = this.#withSchemas(actor, effect, body, encode)
    return reply instanceof Error ? unstorable(effect, reply.message) : { type: 'returned', reply }
  }

  #end(
    { record: before, actor, task, report }: Current,
    effect: Effect,
    result: AttemptResult,
  ): Applied {
    const record = this.#options.environment.endAttempt(before, { effect, actor, task }, result)
    if (record === undefined) return undefined
    const isRefused = report.type === 'complete' && result.type === 'invalid-output'
    return isRefused ? invalid(record, result.message) : { record, outcome: this.#accepted(task) }
  }

  /** Schemas are users' code. */
  #withSchemas<T>(actor: ActorId, { name }: Effect, input: string, run: () => T): T | Error {
    try {
      return this.#options.code.run({ ...actor, handler: name, input }, run)
    } catch (error) {
      return new Error(exceptionOf(error).message)
    }
  }
}

const invalid = (record: ActorRecord, text: string): Applied => ({
  record,
  outcome: rejected('invalid', text),
})

function unwrap(parsed: Parsed): unknown {
  if ('error' in parsed) throw new TypeError(parsed.error)
  return parsed.value
}

function chunksOf({ name, chunk: schema }: Effect, body: string): string[] {
  if (schema === undefined) throw new TypeError(`${name} cannot publish; give it a "chunk" schema`)
  const given = unwrap(decodeFromClient(body, 'body', 'publish'))
  if (!Array.isArray(given) || given.length > MAX_CHUNKS)
    throw new TypeError(`the body must be an array of up to ${MAX_CHUNKS} chunks`)
  return given.map((value) => {
    const chunk = unwrap(applySchema({ value }, schema, 'chunk', name))
    return boundedJson(chunk ?? null, 'chunk', MAX_BROADCAST_BYTES)
  })
}

/** Returns an error message instead if the body is malformed. */
function failureOf(body: string): AttemptResult | string {
  const given = decodeFromClient(body, 'body', 'fail')
  if ('error' in given) return `${given.error}; ${FAILURE}`
  const { name = 'Error', message, code, data, causes, reason } = Object(given.value)
  if (typeof message !== 'string' || typeof name !== 'string') return FAILURE
  if (reason === 'invalid-output') return { type: reason, message: abbreviate(message) }
  const isApplicationError = code !== undefined && code !== null
  const exception = exceptionOf({ name, message, code, data, isApplicationError })
  if (isApplicationError && exception.code === undefined)
    return '"code" must be a short name, such as out-of-stock, and "data" at most 16 KiB'
  const listed: unknown[] = Array.isArray(causes) ? causes : [exception]
  const stackOf = (each: unknown): string =>
    typeof Object(each).stack === 'string' ? Object(each).stack : ''
  const copies = causesOf({ ...Object(listed[0]), errors: listed.slice(1) }, { stackOf })
  return { type: 'threw', ...exception, causes: JSON.stringify(copies) }
}
