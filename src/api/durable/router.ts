/**
 * Routes requests for durable actors to the leaders of their regions, and retries them until the
 * deadline. Like FlareDB's router, it belongs to one shard, holds only caches, and never throws.
 */

import { keyBytes, keyText } from '../../base/bytes.ts'
import type { NodeName } from '../../base/ids.ts'
import { parseStrictJson } from '../../base/json.ts'
import type { AttachmentRequest } from '../../core/durable/attachments.ts'
import { clientNameOf, closedToUsers } from '../../core/durable/end-users.ts'
import { HISTORY } from '../../core/durable/history.ts'
import {
  checkCallable,
  checkProjectKey,
  checkStoredIam,
  isRepair,
  type KindAccess,
  permissionOf,
  roleOf,
} from '../../core/durable/iam.ts'
import type { IndexIds, SearchPage, SearchRequest } from '../../core/durable/indexes.ts'
import {
  actorOfRow,
  actorRow,
  afterActor,
  checkActorKey,
  checkKind,
  listRange,
  parseRow,
} from '../../core/durable/keys.ts'
import {
  checkOldSize,
  checkSize,
  MAX_DATA_BYTES,
  MAX_IDEMPOTENCY_KEY_BYTES,
  MAX_INPUT_BYTES,
  MAX_NAME_LENGTH,
  MAX_PRINCIPAL_BYTES,
  UNTIL_FINALIZED,
} from '../../core/durable/limits.ts'
import { ACTORS_NAMESPACE, ACTORS_NAMESPACE_ID } from '../../core/durable/namespace.ts'
import { actorRecord, exists, NEW_RECORD, snapshotOf } from '../../core/durable/record.ts'
import { type RegionEntries, Search } from '../../core/durable/search.ts'
import type {
  ActorCall,
  ActorId,
  ActorOutcome,
  ActorPage,
  ActorSnapshot,
  CallResult,
  ClientIdentity,
  InspectRequest,
  ListOptions,
  SubscribeRequest,
} from '../../core/durable/types.ts'
import { unpackRows } from '../../core/flaredb/region/packed-rows.ts'
import type { ResultRow, Timestamp } from '../../core/flaredb/region/types.ts'
import type { ExternalCaller } from '../../runtime/index.ts'
import { Backoff } from '../backoff.ts'
import { type Clients, createClients } from '../flaredb/router/clients.ts'
import { andThen, errorOutcome, type OnFailure } from '../flaredb/router/outcome.ts'
import { Reader } from '../flaredb/router/reader.ts'
import type { TracedBackoff } from '../flaredb/router/request-trace.ts'
import { type Attachment, Attachments, endedBy, type OnPush } from './attachments.ts'
import { CallBatcher } from './call-batcher.ts'
import type { Catalog, KnownKinds } from './catalog.ts'
import { outcomesFor, pushesFor } from './concealment.ts'
import { checkExport, ExportReader, type ExportRequest } from './export-reader.ts'
import { GuardedSubscription } from './guarded-subscription.ts'
import { onceOf } from './idempotency.ts'
import { IndexReader } from './index-reader.ts'
import { type Done, failWith, NEW_PERMISSION, problem } from './outcome.ts'
import { readPage, selectRows } from './pages.ts'
import { type CallDeps, PendingCall } from './pending-call.ts'
import { type Subscription, Subscriptions } from './subscriptions.ts'

export interface DurableRouterOptions {
  readonly node: NodeName
  /** The longest that a request may take, including retries. */
  readonly timeoutMs: number
  /** The durable kinds that this node has loaded. */
  readonly kinds: readonly Kind[] | Catalog
  /** Whether the cluster version is below 22, so that an actor's node may be unable to read a large input. */
  readonly isUpgrading?: (() => boolean) | undefined
  /** Whether it is below 23, so that an actor's node may rely on this one to parse inputs. */
  readonly parsesInputs?: (() => boolean) | undefined
}

export interface ClientCall extends ActorCall, ClientIdentity {
  /** For a kind with the `iam` option: the key's project does not exist. */
  readonly lacksProject?: boolean
  /** The trace context of the call's span. */
  readonly trace?: string | undefined
}

/** Whether a list shows a key. Undefined if that cannot be decided at present, which fails the list. */
export type KeyFilter = (key: string) => boolean | undefined

export interface ListRequest extends ListOptions {
  readonly filter?: KeyFilter | undefined
}

type Kind = KindAccess & { readonly collections: object; readonly indexIds?: IndexIds | undefined }

/** What the views of a router share. */
interface Shared extends CallDeps, Pick<DurableRouterOptions, 'isUpgrading' | 'parsesInputs'> {
  known(): KnownKinds<Kind>
  readonly subscriptions: Subscriptions
  readonly attachments: Attachments
}

const NOT_FINALIZED = `end users, connections, watches and streams are refused ${UNTIL_FINALIZED}`
const STALE_POLICY = problem('unavailable', "this node's copy of the policy is stale")
const TOO_MANY_HIDDEN = problem(
  'unavailable',
  'the search has met too many actors that you may not read; narrow it',
)
const building = ({ kind, index }: SearchRequest) =>
  errorOutcome('unavailable', `the index ${index} of ${kind} is being built; search again later`)
const BUILDING_RETRY_MS = 100
const MAX_POLL_MS = 10_000
const PAGE_ROWS = 1000
const SCAN = { limit: PAGE_ROWS, reverse: false, keysOnly: false, readTs: undefined }

export class DurableRouter {
  readonly #clients: Clients
  /** The kinds by which a view's requests were authorized. */
  readonly #pinned: KnownKinds<Kind> | undefined
  readonly #shared: Shared
  readonly #timeoutMs: number

  private constructor(shared: Shared, timeoutMs: number, pinned?: KnownKinds<Kind>) {
    this.#clients = shared.clients
    this.#pinned = pinned
    this.#shared = shared
    this.#timeoutMs = timeoutMs
  }

  static create(external: ExternalCaller, options: DurableRouterOptions): DurableRouter {
    const { node, timeoutMs, isUpgrading, parsesInputs } = options
    const clients = createClients(external, node)
    const [catalog, list] =
      'current' in options.kinds ? [options.kinds, []] : [undefined, options.kinds]
    const fixed = { kinds: new Map(list.map((each) => [each.kind, each])), deploymentOf: () => 0 }
    const known = () => catalog?.current ?? fixed
    const subscriptions = new Subscriptions(
      clients,
      Math.min(timeoutMs, MAX_POLL_MS),
      (kind, record) => checkStoredIam(kind, known().kinds.get(kind), record),
    )
    const batcher = new CallBatcher(clients)
    const attachments = new Attachments(clients)
    return new DurableRouter(
      { clients, catalog, known, batcher, subscriptions, attachments, isUpgrading, parsesInputs },
      timeoutMs,
    )
  }

  get timeoutMs(): number {
    return this.#timeoutMs
  }

  get #known(): KnownKinds<Kind> {
    return this.#pinned ?? this.#shared.known()
  }

  get #kinds(): ReadonlyMap<string, Kind> {
    return this.#known.kinds
  }

  /** Returns a view of this router whose requests take at most `timeoutMs`. It keeps the present kinds. */
  within(timeoutMs: number): DurableRouter {
    return new DurableRouter(this.#shared, Math.min(timeoutMs, this.#timeoutMs), this.#known)
  }

  openSession(done: Done<Timestamp>): void {
    this.#clients.timestamps.next(
      this.#createBackoff(),
      andThen(failWith(done), (value) => done({ ok: true, value })),
    )
  }

  /** After any problem but `undetermined`, this request has not applied the call. */
  call(request: ClientCall, done: Done<CallResult>): void {
    const { actor, handler, input, id, principal, user, lacksProject = false } = request
    const definition = this.#kinds.get(actor.kind)
    // An end user learns the names of the handlers only once `authorize` has admitted it.
    const rejection = isRepair(handler) || user ? undefined : checkCallable(definition, request)
    if (rejection !== undefined) {
      done({ ok: false, problem: rejection })
      return
    }
    // The node that runs the call compares this with its own definition.
    const permission = definition && permissionOf(definition, handler)
    const access = permission === undefined ? undefined : { permission, lacksProject }
    const deployment = this.#known.deploymentOf(actor.kind) || undefined
    const once = onceOf(request, clientNameOf(request), this.#shared.parsesInputs?.())
    const trace = request.trace && !this.#shared.isUpgrading?.() ? request.trace : undefined
    const call = { actor, handler, input, id, access, principal, user, once, deployment, trace }
    const isQuery = roleOf(definition, handler) === 'query'
    const error = checkCall(request) ?? this.#checkFinalized(request) ?? this.#checkJson(input)
    this.#begin(error, done, (backoff) =>
      new PendingCall(this.#shared, call, isQuery, backoff, done).start(),
    )
  }

  /** A linearizable read that runs no user code. The value is undefined if there is no such actor. */
  inspect({ rows, ...actor }: InspectRequest, done: Done<ActorSnapshot | undefined>): void {
    const definition = this.#kinds.get(actor.kind)
    const declared = definition && Object.keys(definition.collections)
    const fail = failWith(done)
    this.#begin(this.#checkRead(actor), done, (backoff) => {
      const reader = this.#reader(backoff)
      const onRecord = ([row]: readonly ResultRow[]): void => {
        const record = row ? actorRecord.decode(row.value) : NEW_RECORD
        const rejection = checkStoredIam(actor.kind, definition, record)
        const selection = rows && selectRows(actorRow(actor), record, rows, declared)
        const value = snapshotOf(record, rows?.collection === HISTORY)
        if (rejection) done({ ok: false, problem: rejection })
        else if (selection?.ok === false) done(selection)
        else if (!value || !selection) done({ ok: true, value })
        else
          readPage(reader, selection.value, fail, (page) =>
            done({ ok: true, value: { ...value, page } }),
          )
      }
      reader.get([keyBytes(actorRow(actor))], undefined, andThen(fail, onRecord))
    })
  }

  /** The reader keeps the kinds by which the request was authorized. */
  export(request: ExportRequest, done: Done<ExportReader>): void {
    const kinds = this.#kinds
    this.#begin(checkExport(request, kinds), done, () =>
      done({ ok: true, value: new ExportReader(this.#clients, kinds, this.#timeoutMs, request) }),
    )
  }

  /** The caller must close the subscription. */
  subscribe(request: SubscribeRequest & ClientIdentity, onOutcome: Done<Subscription>): void {
    const done = outcomesFor(request, onOutcome)
    const { kind, key, after, isResumed, user } = request
    const actor = { kind, key }
    const isValid = after === undefined || (Number.isSafeInteger(after) && after >= 0)
    const error = isValid ? this.#checkRead(actor) : '"after" must be the number of an event, or 0'
    const isPermitted = this.#watchPermission(kind, '')
    this.#beginStream(kind, user, error ?? this.#checkFinalized({ user, input: '' }), done, () => {
      const events = this.#shared.subscriptions.open(actor, { after, isResumed })
      const guard = { actor, type: 'subscribe', name: '', input: '', user } as const
      const attach = (onPush: OnPush) =>
        this.#shared.attachments.open(guard, pushesFor(request, onPush))
      const read: Subscription['read'] = (onPage) =>
        events.read((page) => onPage(isPermitted() ? page : NEW_PERMISSION))
      const value = user ? new GuardedSubscription(events, attach) : { read, close: events.close }
      done({ ok: true, value })
    })
  }

  /** Begins a connection, a watch or a stream. The caller must close it. */
  attach(request: AttachmentRequest, onPush: OnPush, onOutcome: Done<Attachment>): void {
    const done = outcomesFor(request, onOutcome)
    const { actor, name, input, user } = request
    const definition = this.#kinds.get(actor.kind)
    const permission = definition && permissionOf(definition, name)
    const access = permission === undefined ? undefined : { permission, lacksProject: false }
    const isPermitted = this.#watchPermission(actor.kind, name)
    const tooEarly = this.#shared.isUpgrading?.() ? NOT_FINALIZED : undefined
    const error =
      this.#checkRead(actor) ?? checkAttachment(request) ?? tooEarly ?? this.#checkJson(input)
    const checked: OnPush = (push) => onPush(isPermitted() ? push : endedBy(NEW_PERMISSION.problem))
    this.#beginStream(actor.kind, user, error, done, () => {
      const opened = this.#shared.attachments.open(
        { ...request, access },
        pushesFor(request, checked),
      )
      const broadcast: Attachment['broadcast'] = (name, data) => {
        const text = this.#checkJson(data)
        if (text === undefined) opened.broadcast(name, data)
        else onPush({ ...endedBy({ code: 'invalid', text }), type: 'refused' })
      }
      done({ ok: true, value: { ...opened, broadcast } })
    })
  }

  /** Returns a function that tells whether the kind still requires the permissions that it does now. */
  #watchPermission(kind: string, handler: string): () => boolean {
    const permissions = (): string => {
      const definition = this.#shared.known().kinds.get(kind)
      const { read, resource } = definition?.iam ?? {}
      return definition?.iam ? `${read} ${resource} ${permissionOf(definition, handler)}` : ''
    }
    const admitted = permissions()
    return () => permissions() === admitted
  }

  /** A node of Plasma 0.2.0 could not read the request. */
  #checkFinalized({ user, input }: Pick<ClientCall, 'user' | 'input'>): string | undefined {
    if (!this.#shared.isUpgrading?.()) return undefined
    return user ? NOT_FINALIZED : checkOldSize('the input', input)
  }

  /** Once all nodes have Plasma 0.4, only actor processes parse what clients send. */
  #checkJson(text: string): string | undefined {
    try {
      if (text !== '' && this.#shared.parsesInputs?.()) parseStrictJson(text, 'input')
      return undefined
    } catch (error) {
      return `the value is invalid: ${(error as Error).message}`
    }
  }

  #beginStream(
    kind: string,
    user: ClientIdentity['user'],
    error: string | undefined,
    done: Done<never>,
    run: () => void,
  ): void {
    if (error !== undefined || this.#kinds.has(kind)) this.#begin(error, done, run)
    else if (user !== undefined) done(problem('denied', closedToUsers(kind)))
    else done(problem('not-found', `there is no actor kind ${kind}`))
  }

  /** Lists keys in the order of their UTF-8 bytes. Only the last page can be empty. */
  list(kind: string, request: ListRequest, done: Done<ActorPage>): void {
    const { prefix = '', after } = request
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
            const keys = this.#keysIn(kind, unpackRows(rows), request)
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

  /** A page is a snapshot, which has every call that had returned before it. */
  search(request: SearchRequest, filter: KeyFilter | undefined, done: Done<SearchPage>): void {
    const tooEarly = this.#shared.isUpgrading?.()
      ? `searches are refused ${UNTIL_FINALIZED}`
      : undefined
    this.#begin(tooEarly, done, (backoff) => this.#search(request, filter, backoff, false, done))
  }

  /** `wasBuilding` is kept, because the last attempt before the deadline has too little time to learn the reason. */
  #search(
    request: SearchRequest,
    filter: KeyFilter | undefined,
    backoff: TracedBackoff,
    wasBuilding: boolean,
    done: Done<SearchPage>,
  ): void {
    const definition = this.#kinds.get(request.kind)
    const search = Search.of(request, definition && (definition.indexIds ?? {}))
    if (!search.ok) return void done(search)
    let reader: IndexReader | undefined
    const restart: OnFailure = (failure) => {
      const isBuilding = wasBuilding || reader?.isBuilding === true
      const retry = () => this.#search(request, filter, backoff, isBuilding, done)
      if (isBuilding) backoff.retry(BUILDING_RETRY_MS, building(request), retry, failWith(done))
      else backoff.retry(0, failure, retry, failWith(done))
    }
    const onEntries = (regions: readonly RegionEntries[]): void => {
      let isStale = false
      const page = search.value.add(regions, (key) => {
        const isShown = filter === undefined || filter(key)
        isStale ||= isShown === undefined
        return isShown === true
      })
      if (isStale) done(STALE_POLICY)
      else if (page !== undefined) done(page)
      else if (backoff.remainingMs <= 0) done(TOO_MANY_HIDDEN)
      else reader?.read(andThen(restart, onEntries))
    }
    const onTimestamp = (readTs: Timestamp): void => {
      reader = new IndexReader(this.#clients, backoff, search.value, readTs)
      reader.read(andThen(restart, onEntries))
    }
    this.#clients.timestamps.next(backoff, andThen(restart, onTimestamp))
  }

  #keysIn(
    kind: string,
    rows: ReturnType<typeof unpackRows>,
    { filter = () => true, withDeadLetters }: ListRequest,
  ): ActorOutcome<string[]> {
    const keys: string[] = []
    for (const { key: rowKey, value } of rows) {
      const row = parseRow(rowKey)
      if (row.type !== 'record') continue
      const record = actorRecord.decode(value)
      if (withDeadLetters ? record.deadLetters === 0 : !exists(record)) continue
      const rejection = checkStoredIam(kind, this.#kinds.get(kind), record)
      if (rejection !== undefined) return { ok: false, problem: rejection }
      const { key } = actorOfRow(row.actor)
      const isShown = filter(key)
      if (isShown === undefined) return STALE_POLICY
      if (isShown) keys.push(key)
    }
    return { ok: true, value: keys }
  }

  #checkRead(actor: ActorId): string | undefined {
    return checkProjectKey(this.#kinds.get(actor.kind), actor.key) ?? checkActor(actor)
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

const checkActor = ({ kind, key }: ActorId): string | undefined =>
  checkKind(kind) ?? checkActorKey(key)

/** Returns an error message if a part of the call is malformed or too large. Of the input, it checks only the size. */
export function checkCall(call: ClientCall): string | undefined {
  const { actor, handler, input, id, idempotencyKey, principal = '' } = call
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
  if (idempotencyKey === '') return 'the idempotency key is empty'
  return (
    checkActor(actor) ??
    checkSize('the input', input, MAX_INPUT_BYTES) ??
    checkSize('the idempotency key', idempotencyKey ?? '', MAX_IDEMPOTENCY_KEY_BYTES) ??
    checkSize("the principal's name", principal, MAX_PRINCIPAL_BYTES)
  )
}

export function checkAttachment({ name, input, principal = '' }: AttachmentRequest) {
  if (name.length > MAX_NAME_LENGTH || !/^[\w-]*$/.test(name))
    return 'the name of the query or the effect is invalid'
  return (
    checkSize('the input of a watch', input, MAX_DATA_BYTES) ??
    checkSize("the principal's name", principal, MAX_PRINCIPAL_BYTES)
  )
}
