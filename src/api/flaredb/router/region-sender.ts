/**
 * Sends one request to one region, like `RegionRequestSender` in TiKV's client. It selects the
 * peer, updates the region cache from errors and classifies them. The caller retries, because it
 * may have to regroup its keys.
 */

import {
  type RegionMessage,
  type RegionProtocol,
  regionActor,
} from '../../../actors/flaredb/region/protocol.ts'
import type { NodeName } from '../../../base/ids.ts'
import { propertiesOf } from '../../../base/properties.ts'
import { holdsLocks, pacedBytesOf, storedBytesOf } from '../../../core/flaredb/region/pacer.ts'
import type {
  CommandResult,
  LockWait,
  RegionCommand,
  RegionPeer,
  RegionWriteError,
  RoutedRegion,
} from '../../../core/flaredb/region/types.ts'
import type {
  ActorKind,
  AskFailure,
  ExternalCaller,
  MessageOf,
  Protocol,
  ReplyOf,
  RequestKind,
} from '../../../runtime/index.ts'
import { LinkAwareCaller } from '../../link-aware-caller.ts'
import { errorOutcome, type Failure, type OnFailure, type ProblemReason } from './outcome.ts'
import type { RegionCache } from './region-cache.ts'
import type { TracedBackoff } from './request-trace.ts'
import { WriteWindows } from './write-windows.ts'

/** After this many retries without a leader, the route is reloaded from the placement driver. */
const RETRIES_PER_RELOAD = 4
const OVERLOADED_DELAY_MS = 20
const MODE_CHANGE_DELAY_MS = 50
/** How long a node that did not reply is the last choice among replicas. */
const AVOID_NODE_MS = 3000

type Kind = 'read' | 'changes' | 'write' | 'compute-digest' | 'eventual-read' | 'eventual-write'

type RegionError =
  /** Locate the keys again and resend. `maybeApplied` is set only for idempotent requests. */
  | {
      readonly type: 'retry'
      readonly afterMs: number
      /** The result of the call if its deadline has passed. */
      readonly failure: Failure
      readonly maybeApplied: boolean
    }
  | { readonly type: 'failed'; readonly failure: Failure }

export type RegionResponse<T> = { readonly type: 'reply'; readonly value: T } | RegionError
export type OnResponse<T> = (response: RegionResponse<T>) => void

export interface SendOptions {
  readonly backoff: TracedBackoff
  /** The request may be resent even if it may already have been applied. */
  readonly idempotent: boolean
  /** Any replica can serve the request. By default it is sent to the leader. */
  readonly anyReplica?: boolean
  /** How long the region may hold a long poll. It is added to the timeout. */
  readonly waitMs?: number
  /** Called at once if the request has to wait for other writes before it is sent. */
  onQueued?(): void
}

/** The usual handling of a response: `retry` after a backoff, `fail`, or `next` with the reply. */
export function handleResponse<T>(
  backoff: TracedBackoff,
  retry: () => void,
  fail: OnFailure,
  next: (reply: T) => void,
): OnResponse<T> {
  return (response) => {
    if (response.type === 'reply') next(response.value)
    else if (response.type === 'failed') fail(response.failure)
    else backoff.retry(response.afterMs, response.failure, retry, fail)
  }
}

export class RegionSender {
  readonly #external: ExternalCaller
  readonly #caller: LinkAwareCaller
  readonly #cache: RegionCache
  readonly #localNode: NodeName
  readonly #windows: WriteWindows
  readonly #avoidedUntilMs = new Map<NodeName, number>()

  constructor(external: ExternalCaller, cache: RegionCache, localNode: NodeName) {
    this.#external = external
    this.#caller = new LinkAwareCaller(external)
    this.#cache = cache
    this.#localNode = localNode
    this.#windows = new WriteWindows(external)
  }

  /** Sends a command to the leader of a strong region. */
  write(
    region: RoutedRegion,
    command: RegionCommand,
    { wait, ...options }: Omit<SendOptions, 'waitMs'> & { readonly wait?: LockWait },
    done: OnResponse<CommandResult>,
  ): void {
    const { epoch } = region.descriptor
    const { remainingMs, attemptTimeoutMs } = options.backoff
    const waitMs = Math.min(wait?.waitMs ?? 0, remainingMs - attemptTimeoutMs)
    const request = { kind: 'write', epoch, command, timestamp: undefined, wait } as const
    this.send(region, request, { ...options, waitMs }, done)
  }

  send<K extends Kind>(
    region: RoutedRegion,
    request: RegionMessage<K>,
    options: SendOptions,
    done: OnResponse<ReplyOf<RegionProtocol, K>>,
  ): void {
    const bytes = writtenBytesOf(request as RegionMessage<Kind>)
    this.sendTo<RegionProtocol, K>(regionActor, region, request, options, done, bytes)
  }

  /**
   * `actor` has the protocol of a coprocessor, or of the region itself. A request with
   * `writtenBytes` may have to wait for others (see `write-windows.ts`).
   */
  sendTo<P extends Protocol, K extends RequestKind<P>>(
    actor: ActorKind<P>,
    region: RoutedRegion,
    request: MessageOf<P, K>,
    options: SendOptions,
    done: OnResponse<ReplyOf<P, K>>,
    writtenBytes = 0,
  ): void {
    const { backoff, idempotent, anyReplica = false, waitMs = 0 } = options
    const { id, namespace } = region.descriptor
    const node = anyReplica ? this.#selectReplica(region, backoff) : selectLeader(region, backoff)
    if (node === undefined) {
      this.#cache.routes.remove(id)
      done(retryAfter(0, unavailable(region, 'it has no voters')))
      return
    }
    backoff.trace?.recordRequest(id)
    const to = actor.ref(node, String(id))
    const send = (release?: (wasPerformed: boolean) => void): void => {
      const timeoutMs = idempotent ? backoff.attemptTimeoutMs + waitMs : backoff.remainingMs
      this.#caller.ask<P, K>(to, request, timeoutMs, (result) => {
        release?.(result.ok && wasWritten(result.value))
        if (anyReplica) this.#recordHealth(node, result.ok || result.reason === 'rejected')
        if (result.ok) {
          if (!anyReplica && node !== this.#localNode) backoff.trace?.recordRemoteLeader(id, node)
          done({ type: 'reply', value: result.value })
        } else if (result.reason === 'rejected') {
          done(this.#onRejected(region, node, result.error as RegionWriteError, options))
        } else done(this.#onNoReply(region, node, result.reason, options))
      })
    }
    const onExpired = (): void => done(retryAfter(backoff.remainingMs, overloadedNode(node)))
    if (writtenBytes === 0) send()
    else if (!this.#windows.add(namespace, node, { bytes: writtenBytes, backoff, send, onExpired }))
      options.onQueued?.()
  }

  /** Prefers the local replica, then the leader, voters and learners. Each retry takes the next. */
  #selectReplica(
    { descriptor, leader }: RoutedRegion,
    backoff: TracedBackoff,
  ): NodeName | undefined {
    const nowMs = this.#external.nowMs()
    const rank = ({ store, role }: RegionPeer): number => {
      const penalty = (this.#avoidedUntilMs.get(store) ?? 0) > nowMs ? 4 : 0
      if (store === this.#localNode) return penalty
      if (store === leader) return penalty + 1
      return penalty + (role === 'voter' ? 2 : 3)
    }
    const ranked = descriptor.peers.toSorted((a, b) => rank(a) - rank(b))
    return ranked[backoff.retries % ranked.length]?.store
  }

  #recordHealth(node: NodeName, responded: boolean): void {
    if (responded) this.#avoidedUntilMs.delete(node)
    else this.#avoidedUntilMs.set(node, this.#external.nowMs() + AVOID_NODE_MS)
  }

  #onNoReply(
    region: RoutedRegion,
    node: NodeName,
    reason: AskFailure,
    { backoff, idempotent }: SendOptions,
  ): RegionError {
    if (reason === 'overloaded') return retryAfter(OVERLOADED_DELAY_MS, overloadedNode(node))
    if (reason === 'timeout') backoff.recordTimeout()
    this.#invalidateLeader(region, backoff)
    const maybeApplied = reason !== 'unreachable'
    if (maybeApplied && !idempotent) return UNDETERMINED
    return retryAfter(0, unavailable(region, `${node}: ${reason}`), maybeApplied)
  }

  #onRejected(
    region: RoutedRegion,
    node: NodeName,
    error: RegionWriteError,
    { backoff, idempotent }: SendOptions,
  ): RegionError {
    const { routes } = this.#cache
    const { id, namespace } = region.descriptor
    switch (error.reason) {
      case 'undetermined':
        if (!idempotent) return UNDETERMINED
        return retryAfter(0, unavailable(region, `${node} could not confirm the write`), true)
      case 'not-leader':
        if (error.leader !== undefined && error.leader !== node) routes.setLeader(id, error.leader)
        else this.#invalidateLeader(region, backoff)
        return retryAfter(0, unavailable(region, 'it has no leader'))
      case 'epoch': {
        const updated = error.regions.filter((current) => routes.update(current))
        if (updated.length === 0) this.#invalidateLeader(region, backoff)
        return retryAfter(0, unavailable(region, 'it is being split or moved'))
      }
      case 'not-here':
        // If one peer has moved, the others can name the leader. After a second miss, reload.
        if (region.leader === undefined) routes.remove(id)
        else routes.setLeader(id, undefined)
        backoff.shortenDelay()
        return retryAfter(0, unavailable(region, `it is not on ${node}`))
      case 'busy': {
        const text = `region ${id} is overloaded, or its disks cannot keep up; send fewer concurrent writes, or allow them more time`
        return retryAfter(error.retryMs, errorOutcome('overloaded', text))
      }
      case 'not-ready':
        backoff.shortenDelay()
        return retryAfter(
          1,
          unavailable(region, 'it is being split or merged, or its new leader is not ready'),
        )
      case 'too-large':
        return failed('invalid', `the write is too large for region ${id}; split it up`)
      case 'no-space':
        return failed(
          'no-space',
          `most replicas of a region on ${node} have a full disk or are down; plasma status names them; free space there, start those that are down, or add a node`,
        )
      case 'quota':
        return failed(
          'quota',
          `namespace ${error.namespace} has reached its limit of ${error.max} ${error.limit}; ` +
            'delete data, which counts until it is garbage-collected, or raise the limit: ' +
            `plasma flare ns set ${error.namespace} --max-${error.limit} N`,
        )
      case 'eventual-namespace':
        this.#cache.invalidateNamespace(namespace)
        return failed(
          'namespace-mode',
          'the namespace is eventual: it has no versions or transactions',
        )
      case 'strong-namespace':
        this.#cache.invalidateNamespace(namespace)
        return failed('namespace-mode', 'the namespace is strong: use Kv or KvCas')
      case 'mode-changes':
        this.#cache.invalidateNamespace(namespace)
        return retryAfter(MODE_CHANGE_DELAY_MS, changingMode(region))
      case 'future-version':
        return failed(
          'invalid',
          `the version that was read is ahead of the clock of ${node}; that clock is wrong, or the cluster was just restored; retry later`,
        )
    }
  }

  #invalidateLeader({ descriptor: { id } }: RoutedRegion, backoff: TracedBackoff): void {
    this.#cache.routes.setLeader(id, undefined)
    if ((backoff.retries + 1) % RETRIES_PER_RELOAD === 0) this.#cache.routes.remove(id)
  }
}

/** Without a cached leader, tries the voters in turn: a follower's error names the leader. */
function selectLeader(region: RoutedRegion, backoff: TracedBackoff): NodeName | undefined {
  if (region.leader !== undefined) return region.leader
  const voters = region.descriptor.peers.filter(({ role }) => role === 'voter')
  return voters[backoff.retries % voters.length]?.store
}

function writtenBytesOf(request: RegionMessage<Kind>): number {
  // The writes that fill a window may be waiting for this transaction's locks.
  if (request.kind === 'write')
    return holdsLocks(request.command) ? 0 : pacedBytesOf(request.command)
  return request.kind === 'eventual-write' ? storedBytesOf(request.ops) : 0
}

/**
 * Whether a write's reply says that it has gone through the log. A failed comparison, for example,
 * is answered much sooner, and would make all real writes look delayed.
 */
function wasWritten(reply: unknown): boolean {
  const { op = 'written' } = propertiesOf(reply)
  return op === 'written' || op === 'prewritten'
}

const overloadedNode = (node: NodeName): Failure =>
  errorOutcome('overloaded', `${node} is overloaded; send fewer concurrent requests`)

function retryAfter(afterMs: number, failure: Failure, maybeApplied = false): RegionError {
  return { type: 'retry', afterMs, failure, maybeApplied }
}

function failed(reason: ProblemReason, text: string): RegionError {
  return { type: 'failed', failure: errorOutcome(reason, text) }
}

function unavailable({ descriptor: { id, peers } }: RoutedRegion, cause: string): Failure {
  const advice =
    peers.length === 1
      ? 'its only node may be overloaded or down'
      : 'a majority of its replicas must be running'
  const text = `region ${id} is unavailable: ${cause}; ${advice}`
  return errorOutcome('unavailable', text)
}

function changingMode({ descriptor: { id } }: RoutedRegion): Failure {
  const text = `region ${id} is unavailable: its mode is being changed; plasma flare ns list shows what the change waits for`
  return errorOutcome('unavailable', text)
}

const UNDETERMINED = failed(
  'undetermined',
  'the reply to this write was lost, so it may have been applied; read before writing again',
)
