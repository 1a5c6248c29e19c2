/**
 * `etcdserverpb.Watch`. It converts requests and responses and passes on the client's flow control.
 * Matching and ordering are in src/core/chainfire/watch.
 */

import { exactBytes } from '../../base/bytes.ts'
import { type Method, type StreamingHandler, service } from '../../rpc/grpc/service.ts'
import { Code, type CodeNumber } from '../../rpc/grpc/status.ts'
import {
  type WatchCreateRequest,
  WatchCreateRequest_FilterType,
  WatchDefinition,
  type WatchResponse as WatchMessage,
  type WatchRequest,
} from '../../rpc/proto/etcdserverpb/watch.ts'
import { TurnBudget } from '../../rpc/turn-budget.ts'
import { toNumber } from '../limits.ts'
import { INVALID_TOKEN, NO_USER } from './auth/errors.ts'
import type { EtcdServiceDeps } from './deps.ts'
import { headerOf } from './membership.ts'
import type { WatchCreate, WatchResponse } from './router/chainfire.ts'
import { WatchFrames } from './watch-frames.ts'
import { WatchMemory, WatchSender } from './watch-sender.ts'

/**
 * For all watch streams of a thread. One read from a socket can hold more requests than the watch
 * server's mailbox, whose overflow would reset the session that all streams share.
 */
const REQUESTS_PER_TURN = 256

/** A stream's requests are not read while this many creates have no response. */
const MAX_PENDING_CREATES = 256

const ZERO_BYTE = Uint8Array.of(0)
/** A larger ID would be rounded in the responses. */
const ID_TOO_LARGE = 'watch_id must be between -(2^53 - 1) and 2^53 - 1'

/** Status codes that fail only one watch instead of its stream, with their names in grpc-go. */
const PER_WATCH: Partial<Record<CodeNumber, string>> = {
  [Code.PERMISSION_DENIED]: 'PermissionDenied',
  [Code.RESOURCE_EXHAUSTED]: 'ResourceExhausted',
}

/** These too, so that an etcd client logs in again and repeats the request. */
const LOGIN_ERRORS = new Map([
  [NO_USER, 'InvalidArgument'],
  [INVALID_TOKEN, 'Unauthenticated'],
])

/** A create request that has no response yet: admitted, or rejected with this cancel reason. */
type PendingCreate = { readonly drop: () => void } | { readonly cancelReason: string }

/** Tracks the permissions that the active watches of one stream depend on. Creates are answered in order. */
class WatchPermissions {
  readonly pending: PendingCreate[] = []
  readonly #active = new Map<number, () => void>()

  /** Returns the response to send to the client. */
  onResponse(response: WatchResponse): WatchResponse {
    const { created, canceled, watchId } = response
    const create = created ? this.pending.shift() : undefined
    if (create !== undefined) {
      if ('cancelReason' in create) return { ...response, ...create }
      if (canceled) create.drop()
      else this.#active.set(watchId, create.drop)
    } else if (canceled) {
      this.#active.get(watchId)?.()
      this.#active.delete(watchId)
    }
    return response
  }
}

export function watchService(deps: EtcdServiceDeps): readonly Method[] {
  return service(WatchDefinition, { watch: deps.leaders.wrap(watchHandler(deps)) })
}

function watchHandler({
  chainfire,
  membership,
  limits,
}: EtcdServiceDeps): StreamingHandler<WatchRequest, WatchMessage> {
  const frames = new WatchFrames((header) => headerOf(membership, header))
  const memory = new WatchMemory(limits.watchBufferBytes)
  const pacer = new TurnBudget(REQUESTS_PER_TURN)
  const quotas = new WatchQuota(limits.maxWatchers)
  return (call) => {
    const quota = quotas.open()
    let awaitsCreates = false
    const updateHold = (): void => call.hold(awaitsCreates || pacer.isWaiting(updateHold))
    const pace = (): void => {
      pacer.spend(1)
      if (!pacer.allows(updateHold) || awaitsCreates) call.hold(true)
    }
    const permissions = new WatchPermissions()
    const sender = new WatchSender(frames, memory, {
      sendFrame: (frame) => call.sendFrame(frame),
      consumed: (bytes) => stream.consumed(bytes),
      evict: () => call.reset(),
    })
    const stream = chainfire.watch(limits.watchWindowBytes, (response) => {
      sender.send(permissions.onResponse(response))
      if (!awaitsCreates || permissions.pending.length > 0) return
      awaitsCreates = false
      updateHold()
    })
    const create = (request: WatchCreate, pending: PendingCreate): void => {
      if (permissions.pending.push(pending) >= MAX_PENDING_CREATES) awaitsCreates = true
      stream.create(request)
    }
    const reject = (request: WatchCreateRequest, cancelReason: string): void => {
      // A negative revision always fails, and the failure keeps its place among the other responses.
      create({ ...createFrom(request), startRevision: -1 }, { cancelReason })
    }
    const admit = (message: WatchCreateRequest): void => {
      const request = createFrom(message)
      const share = Number.isSafeInteger(Number(message.watchId))
        ? quota.take(request)
        : ID_TOO_LARGE
      if (typeof share === 'string') {
        reject(message, share)
        return
      }
      const release = call.retain()
      const drop = (): void => {
        share()
        release()
      }
      create(request, { drop })
    }
    return {
      message({ requestUnion: request }) {
        if (request?.$case === 'createRequest') admit(request.value)
        else if (request?.$case === 'cancelRequest') stream.cancel(toNumber(request.value.watchId))
        else if (request?.$case === 'progressRequest') stream.progress()
        pace()
      },
      rejected({ requestUnion: request }, status) {
        const name = PER_WATCH[status.code] ?? LOGIN_ERRORS.get(status)
        if (request?.$case !== 'createRequest' || name === undefined) return false
        reject(request.value, `rpc error: code = ${name} desc = ${status.message}`)
        pace()
        return true
      },
      // A client that has half-closed the stream still receives events.
      halfClosed() {},
      drained: () => sender.drained(),
      aborted() {
        // The frames of an ended call would otherwise stay queued, uncounted, until the client reads.
        if (sender.isBlocked) call.reset()
        pacer.cancel(updateHold)
        quota.close()
        sender.close()
        stream.close()
      },
    }
  }
}

function createFrom(request: WatchCreateRequest): WatchCreate {
  return {
    // Copied, because the watcher would otherwise retain the request's shared buffer.
    key: request.key.length === 0 ? ZERO_BYTE : exactBytes(request.key),
    rangeEnd: exactBytes(request.rangeEnd),
    startRevision: toNumber(request.startRevision),
    progressNotify: request.progressNotify,
    noPut: request.filters.includes(WatchCreateRequest_FilterType.NOPUT),
    noDelete: request.filters.includes(WatchCreateRequest_FilterType.NODELETE),
    prevKv: request.prevKv,
    watchId: toNumber(request.watchId),
    fragment: request.fragment,
  }
}

/** About the memory of a watcher with short keys. Longer keys count as further watchers. */
const WATCHER_BYTES = 1024

/** One stream's share of the quota. */
interface StreamQuota {
  /** Returns the function that gives the watcher's share back, or else the reason to reject it. */
  take(request: WatchCreate): (() => void) | string
  /** Gives back the shares of all the stream's watchers. */
  close(): void
}

/** Bounds the number of watchers, and with it their memory, on a thread and on each of its streams. */
class WatchQuota {
  readonly #maxWatchers: number
  #used = 0

  constructor(maxWatchers: number) {
    this.#maxWatchers = maxWatchers
  }

  /** A stream gets at most half, so that one client that leaks watchers does not lock out the others. */
  open(): StreamQuota {
    let used = 0
    const add = (watchers: number): void => {
      used += watchers
      this.#used += watchers
    }
    return {
      take: ({ key, rangeEnd }) => {
        const weight = 1 + Math.floor((key.length + rangeEnd.length) / WATCHER_BYTES)
        if (used + weight > this.#maxWatchers / 2) return tooMany('stream')
        if (this.#used + weight > this.#maxWatchers) return tooMany('server')
        add(weight)
        // After `close` there is nothing left to give back.
        return () => add(-Math.min(weight, used))
      },
      close: () => add(-used),
    }
  }
}

const tooMany = (where: string): string =>
  `etcdserver: too many watchers on this ${where}; cancel unused watches, or raise limits.maxWatchers`
