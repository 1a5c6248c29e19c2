/**
 * Routes requests for durable actors to the leaders of their regions, and retries them until the
 * deadline. Like FlareDB's router, it belongs to one shard, holds only caches, and never throws.
 */

import { type Bytes, keyBytes, keyText } from '../../base/bytes.ts'
import type { NodeName } from '../../base/ids.ts'
import { decodeRowKey, encodeRowKey } from '../../core/durable/collection-keys.ts'
import {
  checkCallable,
  checkProjectKey,
  checkStoredIam,
  type KindAccess,
  permissionOf,
} from '../../core/durable/iam.ts'
import {
  actorOfRow,
  actorRow,
  afterActor,
  checkActorKey,
  checkKind,
  collectionRange,
  listRange,
  parseRow,
} from '../../core/durable/keys.ts'
import { checkSize, MAX_INPUT_BYTES, MAX_NAME_LENGTH } from '../../core/durable/limits.ts'
import { actorRecord, rowRecord, snapshotOf } from '../../core/durable/record.ts'
import type {
  ActorCall,
  ActorErrorCode,
  ActorId,
  ActorOutcome,
  ActorPage,
  ActorSnapshot,
  CallResult,
  InspectRequest,
  ListOptions,
} from '../../core/durable/types.ts'
import {
  ACTORS_NAMESPACE,
  ACTORS_NAMESPACE_ID,
} from '../../core/flaredb/region/actors-namespace.ts'
import { unpackRows } from '../../core/flaredb/region/packed-rows.ts'
import type { Timestamp } from '../../core/flaredb/region/types.ts'
import type { ExternalCaller } from '../../runtime/index.ts'
import { Backoff } from '../backoff.ts'
import { type Clients, createClients } from '../flaredb/router/clients.ts'
import {
  andThen,
  errorOutcome,
  type OnFailure,
  type ProblemReason,
} from '../flaredb/router/outcome.ts'
import { Reader, type ScanPage } from '../flaredb/router/reader.ts'
import type { TracedBackoff } from '../flaredb/router/request-trace.ts'
import { CallBatcher } from './call-batcher.ts'

type Done<T> = (outcome: ActorOutcome<T>) => void

export interface DurableRouterOptions {
  readonly node: NodeName
  /** The longest that a request may take, including retries. */
  readonly timeoutMs: number
  /** The durable kinds that this node has loaded. */
  readonly kinds: readonly Kind[]
}

export interface ClientCall extends ActorCall {
  /** For a kind with the `iam` option: the key's project does not exist. */
  readonly lacksProject?: boolean
}

/** Whether a list shows a key. Undefined if that cannot be decided at present, which fails the list. */
export type KeyFilter = (key: string) => boolean | undefined

export interface ListRequest extends ListOptions {
  readonly filter?: KeyFilter | undefined
}

type Kind = KindAccess & Record<'handlers' | 'collections', Readonly<Record<string, object>>>
type Kinds = ReadonlyMap<string, Kind>

const PAGE_ROWS = 1000
const SCAN = { limit: PAGE_ROWS, reverse: false, keysOnly: false, readTs: undefined }
const NOT_STARTED = errorOutcome('overloaded', 'the call did not get its turn in time')

/** All others are `unavailable`. */
const CODES: Partial<Record<ProblemReason, ActorErrorCode>> = {
  overloaded: 'overloaded',
  'no-space': 'no-space',
  quota: 'no-space',
  invalid: 'invalid',
}

export class DurableRouter {
  readonly #clients: Clients
  readonly #batcher: CallBatcher
  readonly #kinds: Kinds
  readonly #timeoutMs: number

  private constructor(clients: Clients, batcher: CallBatcher, kinds: Kinds, timeoutMs: number) {
    this.#kinds = kinds
    this.#clients = clients
    this.#batcher = batcher
    this.#timeoutMs = timeoutMs
  }

  static create(
    external: ExternalCaller,
    { node, timeoutMs, kinds }: DurableRouterOptions,
  ): DurableRouter {
    const clients = createClients(external, node)
    const byName = new Map(kinds.map((each) => [each.kind, each]))
    return new DurableRouter(clients, new CallBatcher(clients), byName, timeoutMs)
  }

  /** Returns a view of this router whose requests take at most `timeoutMs`. */
  within(timeoutMs: number): DurableRouter {
    return new DurableRouter(
      this.#clients,
      this.#batcher,
      this.#kinds,
      Math.min(timeoutMs, this.#timeoutMs),
    )
  }

  openSession(done: Done<Timestamp>): void {
    this.#clients.timestamps.next(
      this.#createBackoff(),
      andThen(failWith(done), (value) => done({ ok: true, value })),
    )
  }

  /** After any problem but `undetermined`, this request has not applied the call. */
  call(request: ClientCall, done: Done<CallResult>): void {
    const { actor, handler, input, id, lacksProject = false } = request
    const definition = this.#kinds.get(actor.kind)
    const rejection = checkCallable(definition, request)
    if (rejection !== undefined) {
      done({ ok: false, problem: rejection })
      return
    }
    // The node that runs the call compares this with its own definition.
    const permission = definition && permissionOf(definition, handler)
    const access = permission === undefined ? undefined : { permission, lacksProject }
    const call = { actor, handler, input, id, access }
    const { cache, timestamps } = this.#clients
    const isQuery = 'isQuery' in Object(definition?.handlers[handler])
    let mayBeApplied = false
    let apart = false
    const finish: Done<CallResult> = (outcome) => {
      if (outcome.ok || isQuery || !mayBeApplied) done(outcome)
      else done(problem('undetermined', `the call may have been applied: ${outcome.problem.text}`))
    }
    const fail = failWith(finish)
    this.#begin(checkCall(call), finish, (backoff) => {
      const position = { namespace: ACTORS_NAMESPACE_ID, key: keyBytes(actorRow(call.actor)) }
      const attempt = (): void =>
        cache.locate(
          position,
          backoff,
          andThen(fail, (region) =>
            this.#batcher.send(region, call, { backoff, apart }, (response) => {
              if (response.type === 'failed') fail(response.failure)
              else if (response.type === 'retry') {
                mayBeApplied ||= response.maybeApplied
                backoff.retry(response.afterMs, response.failure, attempt, fail)
              } else if (response.value === undefined) {
                apart = true
                backoff.retry(0, NOT_STARTED, attempt, fail)
              } else if (response.value.type !== 'rejected')
                finish({ ok: true, value: response.value })
              else finish(problem(response.value.code, response.value.text))
            }),
          ),
        )
      // The eviction of a session from the future would expire all sessions until then.
      timestamps.validate(call.id.session, backoff, fail, attempt)
    })
  }

  /** A linearizable read that runs no user code. The value is undefined if there is no such actor. */
  inspect({ rows, ...actor }: InspectRequest, done: Done<ActorSnapshot | undefined>): void {
    const definition = this.#kinds.get(actor.kind)
    const error =
      checkProjectKey(definition, actor.key) ?? checkActor(actor) ?? checkAfter(rows?.after)
    this.#begin(error, done, (backoff) =>
      this.#reader(backoff).get(
        [keyBytes(actorRow(actor))],
        undefined,
        andThen(failWith(done), ([row]) => {
          const record = row && actorRecord.decode(row.value)
          const problem = record && checkStoredIam(actor.kind, definition, record)
          const value = record && snapshotOf(record)
          if (problem) return done({ ok: false, problem })
          if (!value || !rows) return done({ ok: true, value })
          // No collection has the ID 0.
          const { id = 0 } = record.collections.find(({ name }) => name === rows.collection) ?? {}
          const declared = Object.keys(definition?.collections ?? {})
          if (definition && id === 0 && !declared.includes(rows.collection)) {
            const text = `${actor.kind} has no such collection; it has: ${declared.join(', ') || 'none'}`
            return done({ ok: false, problem: { code: 'not-found', text } })
          }
          const range = collectionRange(actorRow(actor), id)
          const limit = Math.min(rows.limit || 100, PAGE_ROWS)
          const scan = (from: Bytes): void =>
            this.#reader(backoff).scan(
              { ...SCAN, from, to: keyBytes(range.to), limit },
              andThen(failWith(done), (page) => {
                if (page.rows.count === 0 && page.next !== undefined) scan(page.next)
                else done({ ok: true, value: { ...value, page: rowPageOf(page, range.from) } })
              }),
            )
          scan(keyBytes(range.from + keyAfter(rows.after)))
        }),
      ),
    )
  }

  /** Lists keys in the order of their UTF-8 bytes. Only the last page can be empty. */
  list(kind: string, { prefix = '', after, filter }: ListRequest, done: Done<ActorPage>): void {
    const error =
      checkKind(kind) ??
      (prefix === '' ? undefined : checkActorKey(prefix)) ??
      (after === undefined ? undefined : checkActorKey(after))
    this.#begin(error, done, (backoff) => {
      const range = listRange(kind, prefix, after)
      const scan = (from: string): void => {
        if (from >= range.to) {
          done({ ok: true, value: { keys: [], more: false } })
          return
        }
        this.#reader(backoff).scan(
          { from: keyBytes(from), to: keyBytes(range.to), ...SCAN },
          andThen(failWith(done), ({ rows, next }) => {
            const keys = this.#keysIn(kind, unpackRows(rows), filter)
            if (!keys.ok || keys.value.length > 0 || next === undefined) {
              done(
                keys.ok
                  ? { ok: true, value: { keys: keys.value, more: next !== undefined } }
                  : keys,
              )
              return
            }
            // An actor can have very many rows, and a region as many index entries.
            const [owner = '', rest] = keyText(next).split('\0')
            scan(rest === undefined ? owner : afterActor(owner))
          }),
        )
      }
      scan(range.from)
    })
  }

  #keysIn(
    kind: string,
    rows: ReturnType<typeof unpackRows>,
    filter: KeyFilter = () => true,
  ): ActorOutcome<string[]> {
    const keys: string[] = []
    for (const { key: rowKey, value } of rows) {
      const row = parseRow(rowKey)
      if (row.type !== 'record') continue
      const record = actorRecord.decode(value)
      if (snapshotOf(record) === undefined) continue
      const rejection = checkStoredIam(kind, this.#kinds.get(kind), record)
      if (rejection !== undefined) return { ok: false, problem: rejection }
      const { key } = actorOfRow(row.actor)
      const isShown = filter(key)
      if (isShown === undefined)
        return problem('unavailable', "this node's copy of the policy is stale")
      if (isShown) keys.push(key)
    }
    return { ok: true, value: keys }
  }

  #createBackoff(): TracedBackoff {
    return new Backoff(this.#clients.external, this.#timeoutMs)
  }

  #reader(backoff: TracedBackoff): Reader {
    return new Reader(this.#clients, ACTORS_NAMESPACE_ID, 'strong', backoff)
  }

  /** Fails an invalid request. The first valid one creates the namespace. */
  #begin(
    error: string | undefined,
    done: Done<never>,
    run: (backoff: TracedBackoff) => void,
  ): void {
    if (error !== undefined) {
      done(problem('invalid', error))
      return
    }
    const backoff = this.#createBackoff()
    const next = andThen(failWith(done), () => run(backoff))
    this.#clients.cache.getNamespace(ACTORS_NAMESPACE, backoff, next)
  }
}

const problem = (code: ActorErrorCode, text: string): ActorOutcome<never> => ({
  ok: false,
  problem: { code, text },
})

const failWith =
  (done: Done<never>): OnFailure =>
  ({ problem: { reason, text } }) =>
    done(problem(CODES[reason] ?? 'unavailable', text))

const checkActor = ({ kind, key }: ActorId): string | undefined =>
  checkKind(kind) ?? checkActorKey(key)

const keyAfter = (json: string): string => json && `${encodeRowKey(JSON.parse(json))}\0`

function checkAfter(after = ''): string | undefined {
  try {
    return void keyAfter(after)
  } catch (error) {
    return `"after" is not the key of a row: ${(error as Error).message}`
  }
}

function rowPageOf(page: ScanPage, start: string): string {
  const rows = unpackRows(page.rows).map((row) => {
    const { json, version } = rowRecord.decode(row.value)
    const key = decodeRowKey(keyText(row.key).slice(start.length))
    return { key, value: JSON.parse(json), version }
  })
  return JSON.stringify({ rows, more: page.next !== undefined })
}

function checkCall({ actor, handler, input, id }: ActorCall): string | undefined {
  const { session, sequence, ackedBelow } = id
  if (handler === '' || handler.length > MAX_NAME_LENGTH) {
    return `a handler's name has 1 to ${MAX_NAME_LENGTH} characters`
  }
  if (session <= 0n) return 'the call has no session; open one first'
  // An actor stores `sequence + 1`.
  const isValid = Number.isSafeInteger(sequence + 1) && Number.isInteger(ackedBelow)
  if (!isValid || ackedBelow < 0 || ackedBelow > sequence) {
    return 'the sequence number must be below 2^53 - 1, and must not be acknowledged already'
  }
  return checkActor(actor) ?? checkSize('the input', input, MAX_INPUT_BYTES)
}
