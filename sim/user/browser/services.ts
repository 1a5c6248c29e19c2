/** What a node does for a socket's session. The identity is given, so there is no token, no gate and no rate limit. */

import { problem, thrownProblem } from '../../../src/api/durable/http/problems.ts'
import type { Done } from '../../../src/api/durable/outcome.ts'
import type { ClientCall, DurableRouter } from '../../../src/api/durable/router.ts'
import type { SessionRouter, SharedSession } from '../../../src/api/durable/shared-session.ts'
import type { Answer, SocketServices } from '../../../src/api/durable/socket/session.ts'
import type { TransportOutcome } from '../../../src/client/actors/transport.ts'
import type { CallResult, ClientIdentity } from '../../../src/core/durable/types.ts'
import type { World } from '../../engine/world/world.ts'
import type { FaultyServices, FaultyTransport, OpenCall } from '../faulty-transport.ts'

/** The time that a node gives a call of a socket. */
export const CALL_MS = 4000
/** A lost call fails after this time, so that the client makes several attempts. */
const LOST_MS = 500
const NO_REPLY = { ok: false, problem: { code: 'undetermined', text: 'it timed out' } } as const

/** The thread that has accepted a socket, or the model. */
export interface Endpoint {
  readonly router: SessionRouter & Pick<DurableRouter, 'subscribe' | 'attach'>
  readonly session: SharedSession
  isRunning(): boolean
}

export interface Caller {
  readonly identity: ClientIdentity
  readonly transport: FaultyTransport
  /** By idempotency key. */
  readonly calls: ReadonlyMap<string | undefined, OpenCall>
}

export function socketServices(
  { router, session }: Endpoint,
  { identity, transport, calls }: Caller,
  { tasks, runs, world }: FaultyServices & { readonly world: World },
): SocketServices {
  /** Settles even if the node dies. */
  const send = (request: Omit<ClientCall, 'id'>, { origin }: OpenCall) =>
    tasks.wait<TransportOutcome<CallResult>>((resolve) => {
      const cancel = tasks.after(2 * CALL_MS * 1000, 'timeout', () => resolve(NO_REPLY))
      const observed = observe(router, world, (call) => runs.onCall(call, origin))
      session.call(observed, request, { requestBytes: 0, isClosed: false }, (outcome) => {
        cancel()
        resolve(outcome)
      })
    })
  return {
    authenticate: (_, done) => done({ ok: true, value: identity }),
    call({ kind, key, name: handler, body: input, idempotencyKey }, done) {
      const request = { actor: { kind, key }, handler, input, ...identity }
      const open = calls.get(idempotencyKey) as OpenCall
      const attempt = () => send({ ...request, idempotencyKey }, open)
      void transport.attempt(open, 0, LOST_MS, attempt).then((outcome) => done(answerOf(outcome)))
    },
    admit(_message, _onRevoked, done) {
      done({ ok: true, value: { identity, router } })
      return () => {}
    },
    spend: () => true,
  }
}

/** Shows each call once it has its session and number. The shared session awaits each answer, which needs a drain. */
function observe(
  router: SessionRouter,
  { microtasks }: World,
  onCall: (call: ClientCall) => void,
): SessionRouter {
  const draining =
    <T>(done: Done<T>): Done<T> =>
    (outcome) => {
      microtasks.requestDrain()
      done(outcome)
    }
  return {
    timeoutMs: router.timeoutMs,
    openSession: (done) => router.openSession(draining(done)),
    within: (timeoutMs) => ({
      call(call, done) {
        onCall(call)
        router.within(timeoutMs).call(call, draining(done))
      },
    }),
  }
}

function answerOf(outcome: TransportOutcome<CallResult>): Parameters<Answer<string>>[0] {
  if (!outcome.ok) {
    const { code, text } = outcome.problem
    return { ok: false, problem: problem(code === 'session-expired' ? 'unavailable' : code, text) }
  }
  const result = outcome.value
  if (result.type === 'returned') return { ok: true, value: result.reply }
  const { code = '', data = '' } = result
  return { ok: false, problem: thrownProblem({ ...result, code, data }) }
}
