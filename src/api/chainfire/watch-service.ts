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
import type { WatchCreate, WatchResponse } from '../chainfire/router/chainfire.ts'
import { toNumber } from './kv-requests.ts'
import type { ServiceParts } from './services.ts'
import { WatchFrames } from './watch-frames.ts'

const ZERO_BYTE = Uint8Array.of(0)
/** A larger ID would be rounded in the responses. */
const ID_TOO_LARGE = 'watch_id must be between -(2^53 - 1) and 2^53 - 1'

/** Rejections that fail one watch and leave the others on its stream running, with the names that Go prints. */
const PER_WATCH: Partial<Record<CodeNumber, string>> = {
  [Code.PERMISSION_DENIED]: 'PermissionDenied',
  [Code.RESOURCE_EXHAUSTED]: 'ResourceExhausted',
}

/** A create request that has no response yet: admitted, or rejected with this cancel reason. */
type PendingCreate = { readonly drop: () => void } | { readonly cancelReason: string }

/** Tracks the permissions that the active watches of one stream depend on. Creates are answered in order. */
class WatchPermissions {
  readonly pending: PendingCreate[] = []
  readonly #active = new Map<number, () => void>()

  /** Returns the response to send to the client. */
  answered(response: WatchResponse): WatchResponse {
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

export function watchService(parts: ServiceParts): readonly Method[] {
  return service(WatchDefinition, { watch: parts.leaders.guarding(watchHandler(parts)) })
}

function watchHandler({
  chainfire,
  membership,
  limits,
}: ServiceParts): StreamingHandler<WatchRequest, WatchMessage> {
  const frames = new WatchFrames(membership)
  return (call) => {
    /** Responses that were sent but still wait for the client's flow-control window. */
    let waiting = 0
    const permissions = new WatchPermissions()
    const stream = chainfire.watch(limits.watchWindow, (response) => {
      waiting++
      if (call.sendFrame(frames.frameOf(permissions.answered(response)))) release()
    })
    const release = (): void => {
      const taken = waiting
      waiting = 0
      if (taken > 0) stream.consumed(taken)
    }
    const reject = (request: WatchCreateRequest, cancelReason: string): void => {
      permissions.pending.push({ cancelReason })
      // A negative revision always fails, and the failure keeps its place among the other responses.
      stream.create({ ...createFrom(request), startRevision: -1 })
    }
    return {
      message({ requestUnion: request }) {
        if (request?.$case === 'createRequest') {
          if (Number.isSafeInteger(Number(request.value.watchId))) {
            permissions.pending.push({ drop: call.retain() })
            stream.create(createFrom(request.value))
          } else reject(request.value, ID_TOO_LARGE)
        } else if (request?.$case === 'cancelRequest')
          stream.cancel(toNumber(request.value.watchId))
        else if (request?.$case === 'progressRequest') stream.progress()
      },
      rejected({ requestUnion: request }, { code, message }) {
        const name = PER_WATCH[code]
        if (request?.$case !== 'createRequest' || name === undefined) return false
        reject(request.value, `rpc error: code = ${name} desc = ${message}`)
        return true
      },
      // A client that has half-closed the stream still receives events.
      halfClosed() {},
      drained: release,
      gone: () => stream.close(),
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
