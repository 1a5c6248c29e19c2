/**
 * `etcdserverpb.Watch`: one stream, many watchers. Matching, order and catching up are Chainfire's; here
 * requests go in, responses come out, and the client's pace is passed on.
 */

import type { WatchCreate } from '../../actors/chainfire.ts'
import { exactBytes } from '../../base/bytes.ts'
import {
  type WatchCreateRequest,
  WatchCreateRequest_FilterType,
  WatchDefinition,
  type WatchResponse as WatchMessage,
  type WatchRequest,
} from '../../wire/proto/etcdserverpb/watch.ts'
import { type Method, type StreamingHandler, service } from '../grpc/service.ts'
import { toNumber } from './kv-requests.ts'
import type { ServiceParts } from './services.ts'
import { WatchFrames } from './watch-frames.ts'

const ZERO_BYTE = Uint8Array.of(0)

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
    /** Sent but not yet taken by the client's window. */
    let waiting = 0
    const stream = chainfire.watch(limits.watchWindow, (response) => {
      waiting++
      if (call.sendFrame(frames.frameOf(response))) release()
    })
    const release = (): void => {
      const taken = waiting
      waiting = 0
      if (taken > 0) stream.consumed(taken)
    }
    return {
      message({ requestUnion: request }) {
        if (request?.$case === 'createRequest') stream.create(createFrom(request.value))
        else if (request?.$case === 'cancelRequest') stream.cancel(toNumber(request.value.watchId))
        else if (request?.$case === 'progressRequest') stream.progress()
      },
      // A client that asks for nothing more still listens.
      halfClosed() {},
      drained: release,
      gone: () => stream.close(),
    }
  }
}

function createFrom(request: WatchCreateRequest): WatchCreate {
  return {
    // A watcher lives long, and its request lies in a buffer with many others.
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
