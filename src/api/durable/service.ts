/** `plasma.v1.Actors`, the service behind the actor client and `plasma actor`. */

import { createHmac, createSecretKey, type KeyObject, timingSafeEqual } from 'node:crypto'
import type { Bytes } from '../../base/bytes.ts'
import { GenerationCache } from '../../base/generation-cache.ts'
import type { Meter } from '../../base/ports.ts'
import type { Tracer } from '../../base/tracer.ts'
import { clientNameOf } from '../../core/durable/end-users.ts'
import {
  actionOf,
  callableHandlers,
  handlerOf,
  missingProject,
  parseProjectKey,
  roleOf,
} from '../../core/durable/iam.ts'
import { NODE_LOCAL_REMOVED } from '../../core/durable/keys.ts'
import { resultBytes } from '../../core/durable/sessions.ts'
import type { ActorIam, ActorOutcome, CallResult } from '../../core/durable/types.ts'
import { type Timestamp, timestamp } from '../../core/flaredb/region/types.ts'
import { responseOf, SESSION_BYTES, SESSION_ID_BYTES, storedActorOf } from '../../formats/actors.ts'
import { deriveKey, keyOfSecret } from '../../formats/iam/keys.ts'
import type { InterceptedCall } from '../../rpc/grpc/interceptor.ts'
import { type Call, type Method, service } from '../../rpc/grpc/service.ts'
import { Status } from '../../rpc/grpc/status.ts'
import { ActorsDefinition } from '../../rpc/proto/plasma/v1/actors.ts'
import type { Authorizer } from '../access/gate.ts'
import { endUserCallerOf, identityOf } from '../access/gate.ts'
import { budgetMsOf } from '../flaredb/calls.ts'
import type { PolicyCache } from '../iam/state/policy-cache.ts'
import { toNumber } from '../limits.ts'
import { ActorCallTrace } from './call-trace.ts'
import type { Catalog } from './catalog.ts'
import { outcomesFor } from './concealment.ts'
import { eventStreams } from './event-streams.ts'
import { exportStreams } from './export-streams.ts'
import type { DurableRouter, KeyFilter } from './router.ts'
import { readAccess } from './rules.ts'
import { SharedSession } from './shared-session.ts'
import { statusOf } from './status.ts'

export interface ActorServiceDeps {
  /** Undefined if FlareDB is disabled. */
  readonly durable: DurableRouter | undefined
  readonly catalog: Catalog
  /** The cluster secrets, the current one first. */
  readonly secrets: readonly string[]
}

export const DISABLED = statusOf(
  'disabled',
  'durable actors are stored in FlareDB, which is disabled; set flare.enabled to true',
)
/** After a change of the cluster secret or of the caller's credential, a client needs a new session. */
const FOREIGN_SESSION = statusOf(
  'session-expired',
  'the session was not opened by this principal, or the cluster secret has changed',
)

type Start<T> = (done: (outcome: ActorOutcome<T>) => void) => void

function respond<T, Response>(
  start: Start<T>,
  convert: (value: T) => Response,
): Promise<Response | Status> {
  return new Promise((resolve) =>
    start((outcome) =>
      resolve(
        outcome.ok ? convert(outcome.value) : statusOf(outcome.problem.code, outcome.problem.text),
      ),
    ),
  )
}

function countersOf(kind: string) {
  const name = (outcome: string) => `plasma_actor_calls_total{kind="${kind}",outcome="${outcome}"}`
  return { returned: name('returned'), threw: name('threw'), failed: name('failed') }
}

/** `projects` is undefined with `access: open`. */
export function actorService(
  deps: ActorServiceDeps,
  projects: ProjectAccess | undefined,
  meter: Meter,
  tracer?: Tracer,
): readonly Method[] {
  const signer = new SessionSigner(deps.secrets)
  const shared = new SharedSession()
  const { catalog } = deps
  const counters = new Map<string, ReturnType<typeof countersOf>>()
  const publish = (kind: string, value: number): void => {
    counters.set(kind, countersOf(kind))
    meter.gauge(`plasma_actor_kind_info{kind="${kind}",type="durable"}`, value)
    // Prometheus's increase() would miss the first one.
    meter.count(`plasma_actor_dead_letters_total{kind="${kind}"}`, 0)
    meter.count(`plasma_actor_reported_errors_total{kind="${kind}"}`, 0)
  }
  catalog.onChange = (before) => {
    for (const kind of before.kinds.keys()) publish(kind, 0)
    for (const kind of catalog.current.kinds.keys()) publish(kind, 1)
  }
  catalog.onChange(catalog.current)

  /** A kind that this node lacks is passed on, because its actors may be stored or run elsewhere. */
  const routerFor = (call: Call): DurableRouter | Status =>
    deps.durable?.within(budgetMsOf(call)) ?? DISABLED

  function respondToCall(kind: string, trace: ActorCallTrace, start: Start<CallResult>) {
    const counted: Start<CallResult> = (done) =>
      start((outcome) => {
        const result = outcome.ok ? outcome.value.type : 'failed'
        // Only loaded kinds count, or clients could create any label.
        const name = counters.get(kind)?.[result]
        if (name !== undefined) meter.count(name)
        trace.finish(outcome)
        done(outcome)
      })
    return respond(counted, responseOf)
  }

  return service(ActorsDefinition, {
    async openSession(_, call) {
      const router = routerFor(call)
      if (router instanceof Status) return router
      const identity = identityOf(call)
      const open: Start<Timestamp> = (done) => router.openSession(outcomesFor(identity, done))
      return respond(open, (session) => ({ session: signer.sign(session, clientNameOf(identity)) }))
    },

    async call({ kind, key, input, ...request }, call) {
      const handler = handlerOf(catalog.get(kind), request.handler)
      const router = routerFor(call)
      if (router instanceof Status) return router
      const identity = identityOf(call)
      const session = signer.verify(request.session, clientNameOf(identity))
      const sequence = toNumber(request.sequence)
      // A caller that numbers its calls relies on a session of its own.
      if (session === undefined && request.session.length + sequence > 0) return FOREIGN_SESSION
      // The gate has not authorized any other call, and the time of the check reveals its result.
      const iam = catalog.get(kind)?.iam
      const isAuthorized = iam && actionOf(iam, handler) && parseProjectKey(key)
      const lacksProject = !!isAuthorized && !!(await projects?.lacksProject(key))
      const claimsLength = identity.user?.claims.length ?? 0
      const endCall = endUserCallerOf(call)?.account.beginCall(call.requestBytes + claimsLength)
      if (endCall instanceof Status) return endCall
      const actor = { kind, key }
      const trace = new ActorCallTrace({ actor, handler })
      call.trace = trace
      const actorCall = {
        actor,
        handler,
        input,
        lacksProject,
        ...identity,
        idempotencyKey: request.idempotencyKey || undefined,
        trace:
          tracer &&
          trace.start(tracer, request.traceparent || call.fields.traceparent, {
            isKnown: roleOf(catalog.get(kind), handler) !== undefined,
            isEndUser: identity.user !== undefined,
          }),
      }
      return respondToCall(kind, trace, (onOutcome) => {
        const done = outcomesFor<CallResult>(identity, (outcome) => {
          endCall?.(outcome.ok ? resultBytes(outcome.value) : 0)
          onOutcome(outcome)
        })
        if (session === undefined) return shared.call(router, actorCall, call, done)
        const id = { session, sequence, ackedBelow: toNumber(request.ackedBelow) }
        router.call({ ...actorCall, id }, done)
      })
    },

    callLocal: async () => statusOf('invalid', NODE_LOCAL_REMOVED),

    async inspect(id, call) {
      const router = routerFor(call)
      if (router instanceof Status) return router
      return respond(router.inspect.bind(router, id), (snapshot) => ({
        actor: snapshot && storedActorOf(snapshot),
      }))
    },

    async list({ kind, ...options }, call) {
      const router = routerFor(call)
      if (router instanceof Status) return router
      const iam = catalog.get(kind)?.iam
      const { prefix, after, withDeadLetters } = options
      const filter = iam && projects?.readableKeys(call, kind, iam)
      const page = await respond(
        router.list.bind(router, kind, { prefix, after, withDeadLetters, filter }),
        (page) => page,
      )
      // The actors of a deleted project can still be listed.
      const isEmpty = !(page instanceof Status) && page.keys.length === 0 && after === undefined
      if (!(iam && isEmpty && (await projects?.lacksProject(prefix)))) return page
      const { code, text } = missingProject(prefix)
      return statusOf(code, text)
    },

    async search(request, call) {
      const router = routerFor(call)
      if (router instanceof Status) return router
      const filter = projects?.readableKeys(call, request.kind, catalog.get(request.kind)?.iam)
      return respond(router.search.bind(router, request, filter), (page) => page)
    },

    subscribe: eventStreams(deps.durable ?? DISABLED, meter),

    export: exportStreams(deps.durable ?? DISABLED, (call) => {
      const { kinds } = catalog.current
      return ({ kind, key }) =>
        projects ? projects.readableKeys(call, kind, kinds.get(kind)?.iam)(key) : true
    }),

    listKinds: async () => {
      const kinds = Array.from(catalog.current.kinds.values(), (each) => ({
        kind: each.kind,
        durable: true,
        handlers: callableHandlers(each),
        indexes: Object.keys(each.indexIds ?? {}),
        role: each.role ?? '',
      }))
      return { kinds }
    },
  })
}

/** Per generation. A principal's name has at most 2 KiB. */
const VERIFIED_SESSIONS = 1024

/**
 * Binds sessions to principals. A session's ID is a timestamp, which anyone could guess in order to
 * read its stored replies, suppress its next calls, or evict it with a greater ID. Clients therefore
 * get the ID with a MAC over it and their principal.
 */
export class SessionSigner {
  /** A MAC takes a fifth of the time with a key object. */
  readonly #keys: readonly KeyObject[]
  /** The valid MACs by session ID and principal. The MAC is not in the key, so that it is compared in constant time. */
  readonly #verified = new GenerationCache<Bytes>(VERIFIED_SESSIONS)

  /** Signs with the first of the cluster secrets, and accepts all. */
  constructor(secrets: readonly string[]) {
    this.#keys = secrets.map((secret) =>
      createSecretKey(deriveKey(keyOfSecret(secret), 'actor sessions')),
    )
  }

  sign(session: Timestamp, principal: string): Bytes {
    const id = Buffer.alloc(SESSION_ID_BYTES)
    id.writeBigUInt64BE(session)
    return Buffer.concat([id, macOf(this.#keys[0] as KeyObject, id, principal)])
  }

  /** Returns undefined unless the session was signed for this principal. */
  verify(signed: Bytes, principal: string): Timestamp | undefined {
    if (signed.length !== SESSION_BYTES) return undefined
    const id = signed.subarray(0, SESSION_ID_BYTES)
    const mac = signed.subarray(SESSION_ID_BYTES)
    const session = timestamp(new DataView(id.buffer, id.byteOffset).getBigUint64(0))
    const name = `${session} ${principal}`
    const known = this.#verified.get(name)
    if (known !== undefined && timingSafeEqual(mac, known)) return session
    if (!this.#keys.some((key) => timingSafeEqual(mac, macOf(key, id, principal)))) return undefined
    // A view would keep the request's buffer.
    this.#verified.set(name, Uint8Array.from(mac))
    return session
  }
}

const macOf = (key: KeyObject, id: Bytes, principal: string): Bytes =>
  createHmac('sha256', key)
    .update(id)
    .update(principal)
    .digest()
    .subarray(0, SESSION_BYTES - SESSION_ID_BYTES)

/** What the gate cannot decide for kinds with the `iam` option: whether a project exists, and which keys a list or a search shows. */
export class ProjectAccess {
  readonly #authorizer: Authorizer
  readonly #policy: PolicyCache

  constructor(authorizer: Authorizer, policy: PolicyCache) {
    this.#authorizer = authorizer
    this.#policy = policy
  }

  /** Whether a key or prefix names a project that does not exist. Only for authorized callers. */
  async lacksProject(key: string): Promise<boolean> {
    const [, id] = /^([^/]+\/[^/]+)\//.exec(key) ?? []
    if (id === undefined || this.#exists(id)) return false
    // It may have just been created on another node.
    await this.#policy.newest()
    return !this.#exists(id)
  }

  /**
   * A list can span projects, and each has its own restrictions. Denying the list instead would let one
   * tenant stop a service that lists all of them.
   */
  readableKeys(call: InterceptedCall, kind: string, iam: ActorIam | undefined): KeyFilter {
    return (key) => {
      const required = readAccess(iam, { kind, key })
      if (required === undefined) return false
      if (this.#authorizer.allows(call, required)) return true
      return this.#policy.snapshot === undefined ? undefined : false
    }
  }

  #exists(id: string): boolean {
    return this.#policy.records.get('project', id) !== undefined
  }
}
