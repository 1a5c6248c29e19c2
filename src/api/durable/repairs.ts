/** What a job does to actors, as a client of them. See `actors/durable/bulk/job.ts`. */

import { shortDigest } from '../../base/crypto.ts'
import { stringifyJson } from '../../base/json.ts'
import { ApplicationError } from '../../core/durable/application-error.ts'
import type { Attempt, Job, Repairs, Verdicts } from '../../core/durable/bulk.ts'
import { Filter } from '../../core/durable/conditions.ts'
import { isCallable } from '../../core/durable/iam.ts'
import type { IndexEntry, SearchPage } from '../../core/durable/indexes.ts'
import { abbreviate } from '../../core/durable/limits.ts'
import { isTransient } from '../../core/durable/operations.ts'
import type { ActorRecord } from '../../core/durable/record.ts'
import {
  DEAD_LETTERS,
  DELETE,
  REPLAY,
  RETRY,
  RUN_HANDLERS,
} from '../../core/durable/reserved-names.ts'
import type {
  ActorOutcome,
  ActorPage,
  ActorSnapshot,
  CallAnswer,
} from '../../core/durable/types.ts'
import type { Done } from './outcome.ts'
import type { ServedKind } from './overview.ts'
import type { DurableRouter } from './router.ts'
import { SharedSession } from './shared-session.ts'

const PAGE_KEYS = 1000
const PLAN_POLL_MS = 200
const CALLER = { requestBytes: 0, isClosed: false }

/** An `ApplicationError` tells that another attempt would not help. */
async function ask<T>(send: (done: Done<T>) => void): Promise<T> {
  const outcome = await new Promise<ActorOutcome<T>>(send)
  if (outcome.ok) return outcome.value
  const { code, text } = outcome.problem
  throw isTransient(outcome.problem) ? new Error(text) : new ApplicationError(code, text)
}

export class RoutedRepairs implements Repairs {
  readonly #router: () => DurableRouter
  readonly #kinds: ReadonlyMap<string, ServedKind>
  readonly #session = new SharedSession()

  constructor(router: () => DurableRouter, kinds: ReadonlyMap<string, ServedKind>) {
    this.#router = router
    this.#kinds = kinds
  }

  check(job: Job): string | undefined {
    const { kind, action, signal = '', where = {}, keys } = job
    const definition = this.#kinds.get(kind)
    if (definition === undefined) return `there is no actor kind ${kind}`
    if (definition.role !== 'workflow' && action !== 'delete' && action !== 'replay')
      return `${kind} is not a workflow`
    if (
      action === 'signal' &&
      (signal === RETRY || RUN_HANDLERS.includes(signal) || !isCallable(definition, signal))
    )
      return `${kind} has no signal ${abbreviate(signal, 100)}`
    if (Object.keys(where).length === 0 && keys === undefined && action !== 'replay')
      return 'a job needs "where" or "keys"'
    try {
      return void this.#filterOf(job)
    } catch (error) {
      return (error as Error).message
    }
  }

  async find({ kind, where = {} }: Job, after: string) {
    const [first, ...others] = Object.entries(where)
    if (first === undefined) {
      const request = { from: after, withDeadLetters: true }
      const { keys, next } = await ask<ActorPage>((done) =>
        this.#router().list(kind, request, done),
      )
      return { keys, next }
    }
    const [index, condition] = first
    const options = {
      ...condition,
      where: Object.fromEntries(others),
      after: after ? JSON.parse(after) : undefined,
    }
    const request = {
      kind,
      index,
      options: JSON.stringify(options),
      limit: PAGE_KEYS,
      countOnly: false,
    }
    const { entries, next } = await ask<SearchPage>((done) =>
      this.#router().search(request, undefined, done),
    )
    return { keys: (JSON.parse(entries) as IndexEntry[]).map(({ key }) => key), next }
  }

  async act(
    job: Job,
    keys: readonly string[],
    { once, isLastAttempt }: Attempt,
  ): Promise<Verdicts> {
    // A later attempt must not ask again, because the first has changed them.
    const matches = await once('matches', () =>
      Promise.all(keys.map((key) => this.#matches(job, key))),
    )
    const verdictOf = async (key: string, i: number): Promise<Verdicts[0]> => {
      try {
        return [key, matches[i] === true && (await this.#apply(job, key))]
      } catch (error) {
        if (!(error instanceof ApplicationError) && !isLastAttempt) throw error
        const { code = 'undetermined', message } = error as ApplicationError
        return [key, abbreviate(`${code}: ${message}`)]
      }
    }
    return Promise.all(keys.map(verdictOf))
  }

  async #matches(job: Job, key: string): Promise<boolean> {
    const filter = this.#filterOf(job)
    if (filter.ids.length === 0) return true
    const { indexed } = await ask<ActorRecord>((done) =>
      this.#router().readRecord({ kind: job.kind, key }, done),
    )
    return filter.matches(indexed?.entries ?? [])
  }

  #apply(job: Job, key: string): Promise<boolean> {
    const { action, signal = '', input } = job
    if (action === 'replay') return this.#replay(job, key)
    if (action === 'delete') return this.#call(job, key, DELETE)
    if (action === 'resume') return this.#call(job, key, action)
    return this.#call(job, key, { cancel: action, retry: RETRY, signal }[action], input)
  }

  #filterOf({ kind, where = {} }: Job): Filter {
    return new Filter(kind, where, this.#kinds.get(kind)?.indexIds ?? {})
  }

  /** One that dies again keeps its ID, so it is not replayed twice. */
  async #replay(job: Job, key: string): Promise<boolean> {
    let hasReplayed = false
    for (let after = '', more = true; more; ) {
      const request = { kind: job.kind, key, rows: { collection: DEAD_LETTERS, after, limit: 0 } }
      const actor = await ask<ActorSnapshot | undefined>((done) =>
        this.#router().inspect(request, done),
      )
      const page = JSON.parse(actor?.page ?? '{"rows":[]}')
      for (const { key: id } of page.rows) {
        hasReplayed = (await this.#call(job, key, REPLAY, id)) || hasReplayed
        after = `${id}`
      }
      more = page.more === true
    }
    return hasReplayed
  }

  /** Returns whether it had something to do. Nobody waits for the reply to a signal. */
  async #call(
    { id, kind, author }: Job,
    key: string,
    handler: string,
    value?: unknown,
  ): Promise<boolean> {
    const input = stringifyJson(value)
    const idempotencyKey = shortDigest(`${id} ${input}`)
    const call = {
      actor: { kind, key },
      handler,
      input,
      idempotencyKey,
      ...(author && { principal: author }),
    }
    const send = () =>
      ask<CallAnswer>((done) => this.#session.call(this.#router(), call, CALLER, done))
    let answer = await send()
    while (answer.type === 'deferred' && handler === RETRY) {
      await new Promise<void>((resolve) => this.#router().after(PLAN_POLL_MS, resolve))
      answer = await send()
    }
    if (answer.type === 'threw') throw new ApplicationError(answer.code ?? 'threw', answer.message)
    return answer.type === 'deferred' || answer.reply !== 'false'
  }
}
