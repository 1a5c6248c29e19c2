/** Runs an async function as the handler of a stream that has exactly one request. */

import type { StreamingCall, StreamingHandler } from './service.ts'
import { Status } from './status.ts'

export interface LongCall<Response> {
  readonly stream: StreamingCall<Response>
  /** Aborts when the call has ended early, for example because the client canceled it. */
  readonly signal: AbortSignal
  /** Resolves when the client has read what was sent, or when the call has ended. */
  drained(): Promise<void>
}

/** `run` resolves to an error, or to the last response. */
export function longCall<Request, Response>(
  run: (request: Request, call: LongCall<Response>) => Promise<Response | Status>,
): StreamingHandler<Request, Response> {
  return (stream) => {
    const controller = new AbortController()
    const { signal } = controller
    let onDrained: (() => void) | undefined
    const drained = () =>
      new Promise<void>((resolve) => {
        if (signal.aborted) resolve()
        else onDrained = resolve
      })
    const abort = (): void => {
      controller.abort()
      onDrained?.()
    }
    const respond = (result: Response | Status): void => {
      if (!(result instanceof Status)) stream.send(result)
      stream.finish(result instanceof Status ? result : undefined)
    }
    return {
      message(request) {
        run(request, { stream, signal, drained })
          .then(respond)
          .catch((error: unknown) => stream.fail(error))
      },
      drained: () => onDrained?.(),
      aborted: abort,
    }
  }
}
