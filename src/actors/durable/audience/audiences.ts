/**
 * The attachments of one host. Those that routers have declared are the truth, and the stored connections follow
 * them: one that lacks a row gets `onConnect`, and a row that lacks one gets `onDisconnect`. Waits follow them too.
 */

import type { KeyText } from '../../../base/bytes.ts'
import { applyConnect, applyDisconnect } from '../../../core/durable/apply.ts'
import {
  type AttachmentChange,
  type AttachmentRequest,
  attachmentId,
  broadcastText,
} from '../../../core/durable/attachments.ts'
import type { Batch } from '../../../core/durable/batch.ts'
import { readConnection } from '../../../core/durable/connections.ts'
import { denied } from '../../../core/durable/end-users.ts'
import type { AudienceHooks } from '../../../core/durable/host.ts'
import { actorRow } from '../../../core/durable/keys.ts'
import type { CallOutcome, WaitChange } from '../../../core/durable/outcomes.ts'
import { applyQueue, type ChunkReport } from '../../../core/durable/run-tasks.ts'
import { HANDLER_QUEUE } from '../../../core/durable/tasks.ts'
import type { ActorTransaction, StateChange } from '../../../core/durable/transaction.ts'
import type { ActorId, VerifiedUser } from '../../../core/durable/types.ts'
import { withdrawWait } from '../../../core/durable/withdrawals.ts'
import { rejected, type UserCode } from '../code/invoke.ts'
import type { ActiveActor, HostTransaction, Job } from '../host/active-actor.ts'
import type { HostEnvironment } from '../host/environment.ts'
import type { HostContext } from '../host/host-context.ts'
import { Audience, type AudienceServices, NO_MEMORY } from './audience.ts'
import type { Budget } from './budget.ts'
import { changedParts } from './changes.ts'
import { checkBroadcast } from './check.ts'
import type { Member } from './member.ts'
import type { Outlet } from './outlet.ts'
import { Streams } from './streams.ts'
import { Waits } from './waits.ts'

const MEMBER_BYTES = 768
const RETRY_MS = 200
const NO_SPACE = rejected('no-space', 'a disk or the quota is full, so no connection can be stored')

/** What the hosts of a thread share. */
export interface AudienceBudgets {
  readonly memberBudget: Budget
  readonly pushBudget: Budget
}

export interface AudiencesOptions extends AudienceBudgets {
  readonly context: HostContext
  readonly environment: HostEnvironment
  readonly code: UserCode
  submit(job: Job): void
}

const bytesOf = ({ actor, input, user }: AttachmentRequest): number =>
  MEMBER_BYTES + actor.key.length + input.length + (user?.claims.length ?? 0)

export class Audiences implements AudienceHooks {
  readonly waits: Waits
  readonly #options: AudiencesOptions
  readonly #services: AudienceServices
  readonly #streams: Streams
  /** By ID. A connection enters its audience once it is stored. */
  readonly #members = new Map<string, Member>()
  readonly #audiences = new Map<KeyText, Audience>()
  /** Those whose actors the present batch has changed. */
  readonly #batch = new Set<Audience>()
  #isClosed = false

  constructor(options: AudiencesOptions) {
    const { context, environment, pushBudget } = options
    this.#options = options
    environment.audiences = this
    this.#streams = new Streams(context, pushBudget, environment.limits.leaseMs)
    this.waits = new Waits(context, environment.limits.waitGraceMs, (row, id) =>
      this.#withdraw(row, id),
    )
    this.#services = {
      ...options,
      waits: this.waits,
      retry: (again) => this.#isClosed || context.createTimer(again).start(RETRY_MS),
      end: (member, outcome) => this.#end(member, outcome),
    }
  }

  get size(): number {
    return this.#members.size
  }

  has(id: string): boolean {
    return this.#members.has(id)
  }

  /** Whether a client is attached to the actor. */
  attends(row: KeyText): boolean {
    return this.#audiences.has(row)
  }

  change(router: bigint, outlet: Outlet<Member>, change: AttachmentChange): void {
    const id = attachmentId(router, change.id)
    const member = this.#members.get(id)
    if (member !== undefined && member.outlet.lease > outlet.lease) return
    if (change.change === 'attach') {
      if (member === undefined) this.#attach({ id, number: change.id, outlet }, change.request)
      else this.#update(member, outlet, change.request)
    } else if (member === undefined) return
    else if (change.change === 'detach') this.#detach(member)
    else this.#relay(member, change.name, change.data)
  }

  /** Ends the attachments of a router that is gone. */
  closeOutlet(outlet: Outlet<Member>): void {
    for (const member of outlet.members) this.#detach(member)
    outlet.close()
  }

  /** Ends a stored connection, unless it is attached by then. */
  disconnect(row: KeyText, id: string, user?: VerifiedUser): void {
    this.#remove(row, user, (tx) => {
      if (!this.has(id)) applyDisconnect(tx, id)
    })
  }

  /** Returns false if the host lacks the chunks before these. */
  publish(report: ChunkReport): boolean {
    const view = report.chunks && this.#streams.add(report, report.chunks)
    if (typeof view === 'object') this.#audiences.get(actorRow(report.actor))?.publish(view)
    return view !== 'gap'
  }

  endStream(actor: ActorId, task: number): void {
    const { stream } =
      this.#streams.viewsOf(actorRow(actor)).find((view) => view.stream.task === task) ?? {}
    if (stream === undefined) return
    const chunks = { name: stream.name, from: 0, texts: [], isWhole: true, isDone: true }
    this.publish({ actor, task, attempt: stream.attempt, chunks })
  }

  checkBeforeChange(tx: HostTransaction): void {
    this.#inBatch(tx.work.actor)?.checkBeforeChange(tx)
  }

  onChange(
    { work: { actor }, record }: HostTransaction,
    { before, broadcasts }: StateChange,
  ): void {
    this.#inBatch(actor)?.onChange(
      changedParts(before, record, actor.state?.changedMembers),
      broadcasts,
    )
  }

  endBatch(isCommitted: boolean): void {
    for (const audience of this.#batch) audience.endBatch(isCommitted)
    this.#batch.clear()
  }

  onCommitted(batch: Batch): void {
    if (this.#audiences.size === 0) return
    for (const [actor, record] of batch.before)
      this.#audiences.get(actor.row)?.onCommit(record, actor.record, batch)
  }

  /** The stored connections stay, and the routers declare them to the next host. Each outlet must be closed too. */
  close(): void {
    this.#isClosed = true
    this.#streams.close()
  }

  onWait(row: KeyText, change: WaitChange): void {
    if (!change.hasEnded) this.waits.expect(row, change.id)
    else for (const member of this.waits.end(row, change)) this.#audiences.get(row)?.add(member)
  }

  #withdraw(row: KeyText, id: string): void {
    this.#remove(row, undefined, (tx) => {
      const before = tx.record
      if (!this.waits.isFollowed(row, id)) withdrawWait(tx, id)
      if (tx.record !== before) tx.host.mark('durable.wait-abandoned')
    })
  }

  /** Removes a row, and runs the task that this leaves, at the user's expense. After a failure the task runs later, since that may need space. */
  #remove(
    row: KeyText,
    user: VerifiedUser | undefined,
    remove: (tx: ActorTransaction) => void,
    hasFailed = false,
  ): void {
    const { environment, submit } = this.#options
    if (this.#isClosed) return
    submit({
      actor: row,
      bytes: 0,
      run: (actor) => {
        const before = actor.record
        actor.transact(remove)
        if (hasFailed || actor.record === before) return
        environment.usage.charge({ user, input: '' }, () => applyQueue(actor, HANDLER_QUEUE))
      },
      done: (error) => error && this.#services.retry(() => this.#remove(row, user, remove, true)),
    })
  }

  /** Returns the audience of an actor that the present batch changes. */
  #inBatch({ row }: ActiveActor): Audience | undefined {
    const audience = this.#audiences.get(row)
    if (audience !== undefined) this.#batch.add(audience)
    return audience
  }

  #attach(origin: Pick<Member, 'id' | 'number' | 'outlet'>, request: AttachmentRequest): void {
    const { memberBudget } = this.#options
    const member: Member = { ...origin, request, grant: undefined, passed: undefined, since: 0 }
    if (!memberBudget.fitsFor(request.user, bytesOf(request))) {
      member.outlet.end(member.number, NO_MEMORY)
      return
    }
    this.#members.set(member.id, member)
    member.outlet.add(member)
    memberBudget.addFor(request.user, bytesOf(request))
    if (request.type === 'connect') this.#connect(member)
    else this.#audienceFor(member).add(member)
  }

  /** Its router has a new lease, or its user a new token. */
  #update(member: Member, outlet: Outlet<Member>, request: AttachmentRequest): void {
    this.#options.memberBudget.addFor(request.user, bytesOf(request) - bytesOf(member.request))
    member.request = request
    if (member.outlet !== outlet) {
      member.outlet.remove(member)
      member.outlet = outlet
      outlet.add(member)
    }
    const audience = this.#audienceOf(member)
    if (audience?.has(member)) audience.add(member)
  }

  #connect(member: Member): void {
    const { environment, submit } = this.#options
    const isAttached = (): boolean => this.#members.get(member.id) === member
    let outcome: CallOutcome | undefined
    const connect = (tx: ActorTransaction): void => {
      if (!isAttached()) return
      this.#audienceFor(member).expect(member)
      // A new host must not drop a connection for lack of time.
      const isStored = readConnection(tx.record, tx.rows, member.id) !== undefined
      outcome = environment.usage[isStored ? 'charge' : 'run'](member.request, () =>
        applyConnect(tx, member.id, member.request),
      )
    }
    const run: Job['run'] = (actor) => actor.transact(connect)
    const done: Job['done'] = (error) => {
      if (!isAttached()) return
      if (error?.reason === 'no-space' || error?.reason === 'quota') this.#end(member, NO_SPACE)
      else if (error !== undefined) this.#services.retry(() => this.#connect(member))
      else if (outcome?.type === 'returned') this.#audienceFor(member).add(member)
      else this.#end(member, outcome as CallOutcome)
    }
    submit({ actor: actorRow(member.request.actor), bytes: 0, run, done })
  }

  /** Creates it if necessary. */
  #audienceFor(member: Member): Audience {
    const row = actorRow(member.request.actor)
    const audience =
      this.#audiences.get(row) ??
      new Audience(row, this.#services, () => this.#streams.viewsOf(row))
    this.#audiences.set(row, audience)
    return audience
  }

  #relay(member: Member, name: string, data: string): void {
    const { id, grant, request, outlet } = member
    if (grant === undefined) return
    const checked = grant.broadcasts.includes(name)
      ? this.#options.environment.usage.run({ user: request.user, input: data }, () =>
          checkBroadcast(member, name, data, this.#services),
        )
      : denied(`this client may not broadcast ${name}; see clientBroadcasts and authorize`)
    if (typeof checked !== 'string') {
      outlet.offer([member], { type: 'refused', data: JSON.stringify(checked) })
      return
    }
    const from = { connection: id, user: request.user?.id, principal: request.principal }
    this.#audienceOf(member)?.relay(member, name, broadcastText(name, checked, from))
  }

  #end(member: Member, outcome: CallOutcome): void {
    member.outlet.end(member.number, outcome)
    this.#detach(member)
  }

  #detach(member: Member): void {
    const { id, request, outlet } = member
    const row = actorRow(request.actor)
    const audience = this.#audiences.get(row)
    this.#members.delete(id)
    this.#options.memberBudget.addFor(request.user, -bytesOf(request))
    outlet.remove(member)
    audience?.remove(member)
    if (audience?.size === 0) {
      audience.close()
      this.#audiences.delete(row)
    }
    if (request.type === 'connect') this.disconnect(row, id, request.user)
    if (request.type === 'wait') this.waits.leave(member)
  }

  #audienceOf({ request }: Member): Audience | undefined {
    return this.#audiences.get(actorRow(request.actor))
  }
}
