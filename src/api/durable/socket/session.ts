/**
 * The operations of one WebSocket: calls, subscriptions and attachments, for any number of actors. It has no
 * clock and no socket, so the simulator runs it too.
 */

import type { Result } from '../../../base/result.ts'
import type { Push } from '../../../core/durable/attachments.ts'
import { checkSize, MAX_BROADCAST_BYTES, MAX_NAME_LENGTH } from '../../../core/durable/limits.ts'
import type { CallOutcome } from '../../../core/durable/run.ts'
import type {
  ActorProblem,
  ClientIdentity,
  EventPage,
  VerifiedUser,
} from '../../../core/durable/types.ts'
import type { Attachment } from '../attachments.ts'
import { type Problem, problem, problemText, thrownProblem } from '../http/problems.ts'
import type { Done } from '../outcome.ts'
import type { DurableRouter } from '../router.ts'
import type { Subscription } from '../subscriptions.ts'
import { type ClientMessage, parseMessage } from './messages.ts'

const MAX_OPERATIONS = 1024
/** What the work of `authorize` for one operation counts as. */
const RENEWAL_BYTES = 4096
/** The results of watches that wait for a slow client. */
const MAX_POSTPONED_BYTES = 8 * 1024 * 1024

export type Answer<T> = (outcome: Result<T, Problem>) => void
export type StreamMessage = ClientMessage<'subscribe' | 'watch' | 'stream' | 'connect'>

/** What a session needs of its node. Each method answers once, perhaps before it returns. */
export interface SocketServices {
  /** A later token replaces the earlier one, and must be of the same caller. */
  authenticate(
    token: string | undefined,
    done: Answer<{ readonly user?: VerifiedUser | undefined; readonly expiresInMs?: number }>,
  ): void
  /** The value is the reply as JSON text. */
  call(message: ClientMessage<'call'>, done: Answer<string>): void
  /** Asks the gate, which calls `onRevoked` if it changes its mind. Call the returned function at the end. */
  admit(
    message: StreamMessage,
    onRevoked: (problem: Problem) => void,
    done: Answer<{
      readonly identity: ClientIdentity
      readonly router: Pick<DurableRouter, 'subscribe' | 'attach'>
    }>,
  ): () => void
  /** Returns false if the caller has used up its rate. */
  spend(bytes: number): boolean
}

export interface SocketOutput {
  /** Takes one JSON object. */
  send(text: string): void
  /** The client is behind. `drained` follows once it has caught up. */
  readonly isCongested: boolean
  /** `postponedBytes` has grown. */
  onPostponed?(): void
  /** Sends what it has, and closes the socket. */
  close(): void
}

interface Operation extends Pick<ClientMessage<'call'> | StreamMessage, 'id' | 'type'> {
  readonly bodyLength: number
  release?: () => void
  source?: Subscription | Attachment
}

const OVERLOADED = problem('overloaded', `a socket may have ${MAX_OPERATIONS} operations at a time`)
const UNREAD = problem(
  'overloaded',
  'too many results wait for this client; read faster, or watch less',
)
const RENEWED_TOO_FAST = problem('overloaded', 'this user sends too much to renew its token')
const TOO_FAST = problem(
  'overloaded',
  'the broadcast was dropped, because this user sends too much',
)

/** Subscribers at the same position get the same page. */
const renderedPages = new WeakMap<EventPage, string>()

const member = (name: string, json: string): string => json && `,"${name}":${json}`

const problemOf = ({ code, text }: ActorProblem): Problem =>
  problem(code === 'session-expired' ? 'unavailable' : code, text)

export class SocketSession {
  readonly #services: SocketServices
  readonly #output: SocketOutput
  readonly #operations = new Map<number, Operation>()
  /** What each operation does once the client has caught up. Only its latest step counts. */
  readonly #postponed = new Map<Operation, { readonly bytes: number; step(): void }>()
  #postponedBytes = 0
  #status: 'new' | 'ready' | 'closed' = 'new'
  #user: VerifiedUser | undefined

  constructor(services: SocketServices, output: SocketOutput) {
    this.#services = services
    this.#output = output
  }

  get isReady(): boolean {
    return this.#status === 'ready'
  }

  get postponedBytes(): number {
    return this.#postponedBytes
  }

  receive(text: string): void {
    if (this.#status === 'closed') return
    const message = parseMessage(text)
    if (typeof message === 'string') this.fail(problem('invalid', message))
    else if (message.type === 'auth') this.#authenticate(message.token)
    else if (!this.isReady) this.fail(problem('invalid', 'send "auth" first, and wait for "ready"'))
    else if (message.type === 'cancel') this.#release(this.#operations.get(message.id))
    else if (message.type === 'broadcast') this.#broadcast(message)
    else this.#begin(message)
  }

  drained(): void {
    for (const [operation, { step }] of this.#postponed) {
      if (this.#output.isCongested) return
      this.#dropPostponed(operation)
      step()
    }
  }

  /** Tells the client why, and closes the socket. */
  fail(details: Problem): void {
    if (this.#status === 'closed') return
    this.#output.send(JSON.stringify({ type: 'error', problem: details }))
    this.close()
    this.#output.close()
  }

  /** Call it when the socket has closed. */
  close(): void {
    this.#status = 'closed'
    for (const operation of this.#operations.values()) this.#release(operation)
  }

  #authenticate(token: string | undefined): void {
    this.#services.authenticate(token, (outcome) => {
      if (!outcome.ok) return this.fail(outcome.problem)
      if (this.#status === 'closed') return
      const { user, expiresInMs } = outcome.value
      this.#status = 'ready'
      if (user && user.claims !== this.#user?.claims) this.#renew(user)
      if (this.isReady) this.#output.send(JSON.stringify({ type: 'ready', expiresInMs }))
    })
  }

  /** Each operation is sent to its host again, which the user's rate pays for. */
  #renew(user: VerifiedUser): void {
    const operations = [...this.#operations.values()]
    const each = RENEWAL_BYTES + user.claims.length
    const bytes = operations.reduce((sum, { bodyLength }) => sum + each + bodyLength, 0)
    if (bytes > 0 && !this.#services.spend(bytes)) {
      this.fail(RENEWED_TOO_FAST)
      return
    }
    this.#user = user
    for (const { source } of operations) source?.renew?.(user)
  }

  #begin(message: ClientMessage<'call'> | StreamMessage): void {
    const { id, type } = message
    if (this.#operations.has(id)) {
      this.fail(problem('invalid', `the ID ${id} is in use`))
      return
    }
    const operation: Operation = {
      id,
      type,
      bodyLength: type === 'watch' ? message.body.length : 0,
    }
    this.#operations.set(id, operation)
    if (this.#operations.size > MAX_OPERATIONS) this.#end(operation, OVERLOADED)
    else if (message.type === 'call') this.#call(operation, message)
    else this.#admit(operation, message)
  }

  #call(operation: Operation, message: ClientMessage<'call'>): void {
    this.#services.call(message, (outcome) => {
      if (!outcome.ok) return this.#end(operation, outcome.problem)
      this.#send(operation, 'reply', member('data', outcome.value))
      this.#release(operation)
    })
  }

  #admit(operation: Operation, message: StreamMessage): void {
    const end = (details: Problem): void => this.#end(operation, details)
    operation.release = this.#services.admit(message, end, (admitted) => {
      if (!admitted.ok) return end(admitted.problem)
      const { identity, router } = admitted.value
      const { kind, key, type } = message
      const input = type === 'watch' ? message.body : ''
      const onOpened: Done<Subscription | Attachment> = (opened) => {
        if (!opened.ok) end(problemOf(opened.problem))
        else if (this.#isOpen(operation)) this.#start(operation, identity, opened.value)
        else opened.value.close()
      }
      if (type === 'subscribe') return router.subscribe({ ...message, ...identity }, onOpened)
      const name = type === 'connect' ? '' : message.name
      const request = { actor: { kind, key }, type, name, input, ...identity }
      router.attach(request, (push) => this.#onPush(operation, push), onOpened)
    })
    if (!this.#isOpen(operation)) operation.release()
  }

  #start(operation: Operation, { user }: ClientIdentity, source: Subscription | Attachment): void {
    operation.source = source
    // The token may have been renewed meanwhile.
    if (this.#user && user?.claims !== this.#user.claims) source.renew?.(this.#user)
    if ('read' in source) this.#read(operation, source)
  }

  /** The next page is read only when the client has taken the last, so a slow one falls behind. */
  #read(operation: Operation, subscription: Subscription): void {
    subscription.read((page) => {
      if (!page.ok) return this.#end(operation, problemOf(page.problem))
      this.#send(operation, 'events', renderPage(page.value))
      this.#whenDrained(operation, 0, () => this.#read(operation, subscription))
    })
  }

  #onPush(operation: Operation, { type, data }: Omit<Push, 'to'>): void {
    const send = (): void => this.#send(operation, type, member('data', data))
    if (type === 'ended') this.#end(operation, outcomeProblem(data))
    else if (type === 'refused') this.#refuse(operation, outcomeProblem(data))
    else if (type === 'value') this.#whenDrained(operation, data.length, send)
    else if (type === 'chunks' || !this.#output.isCongested) send()
  }

  #broadcast({ id, name, body }: ClientMessage<'broadcast'>): void {
    const operation = this.#operations.get(id)
    if (operation?.type !== 'connect') return
    if (!this.#services.spend(body.length)) {
      this.#refuse(operation, TOO_FAST)
      return
    }
    const error =
      checkSize("the broadcast's name", name, MAX_NAME_LENGTH) ??
      checkSize('the broadcast', body, MAX_BROADCAST_BYTES)
    if (error !== undefined) this.#refuse(operation, problem('invalid', error))
    else (operation.source as Attachment | undefined)?.broadcast(name, body)
  }

  #refuse(operation: Operation, details: Problem): void {
    if (!this.#output.isCongested)
      this.#send(operation, 'refused', member('problem', problemText(details)))
  }

  #whenDrained(operation: Operation, bytes: number, step: () => void): void {
    if (!this.#isOpen(operation)) return
    this.#dropPostponed(operation)
    if (!this.#output.isCongested) step()
    else if (this.#postponedBytes + bytes > MAX_POSTPONED_BYTES) this.#end(operation, UNREAD)
    else {
      this.#postponed.set(operation, { bytes, step })
      this.#postponedBytes += bytes
      this.#output.onPostponed?.()
    }
  }

  #dropPostponed(operation: Operation): void {
    this.#postponedBytes -= this.#postponed.get(operation)?.bytes ?? 0
    this.#postponed.delete(operation)
  }

  #send(operation: Operation, type: string, members: string): void {
    if (this.#isOpen(operation))
      this.#output.send(`{"id":${operation.id},"type":"${type}"${members}}`)
  }

  #end(operation: Operation, details: Problem): void {
    this.#send(operation, 'error', member('problem', problemText(details)))
    this.#release(operation)
  }

  #release(operation: Operation | undefined): void {
    if (operation === undefined || !this.#isOpen(operation)) return
    this.#operations.delete(operation.id)
    this.#dropPostponed(operation)
    operation.source?.close()
    operation.release?.()
  }

  #isOpen(operation: Operation): boolean {
    return this.#operations.get(operation.id) === operation
  }
}

/** `json` is a `CallOutcome` other than a reply. */
function outcomeProblem(json: string): Problem {
  const outcome = JSON.parse(json) as Exclude<CallOutcome, { type: 'returned' }>
  if (outcome.type === 'rejected') return problemOf(outcome)
  return thrownProblem({ ...outcome, code: outcome.code ?? '', data: outcome.data ?? '' })
}

function renderPage(page: EventPage): string {
  const known = renderedPages.get(page)
  if (known !== undefined) return known
  const events = page.events.map(
    ({ number, name, data }) => `{"number":${number},"name":"${name}"${member('data', data)}}`,
  )
  const text = `,"data":{"last":${page.last},"events":[${events.join(',')}]}`
  renderedPages.set(page, text)
  return text
}
