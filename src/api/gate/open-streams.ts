/** The admitted streams of a gate, which it authorizes again for as long as they are open. */

import type { InterceptedCall, InterceptedStream, Rejection } from '../../rpc/grpc/interceptor.ts'
import { Status } from '../../rpc/grpc/status.ts'
import type { RequiredAccess } from '../access/rule.ts'

type OpenStream = InterceptedStream<RequiredAccess>

export const isStream = (call: InterceptedCall): call is OpenStream => 'abort' in call

type Check = (
  call: InterceptedCall,
  required: readonly RequiredAccess[],
) => Rejection | Promise<Rejection>

const INTERVAL_MS = 1_000

export class OpenStreams {
  readonly #onInterval: () => void
  readonly #calls = new Set<OpenStream>()
  #timer: NodeJS.Timeout | undefined

  /** `onInterval` is called every second while a stream is open. */
  constructor(onInterval: () => void) {
    this.#onInterval = onInterval
  }

  has(call: InterceptedCall): boolean {
    return isStream(call) && this.#calls.has(call)
  }

  track(call: OpenStream, required: readonly RequiredAccess[]): void {
    call.granted = required
    this.#calls.add(call)
    this.#timer ??= setInterval(() => this.#tick(), INTERVAL_MS).unref()
  }

  /** Aborts each stream that `check` rejects. */
  recheck(check: Check): void {
    for (const call of this.#calls) if (!call.isClosed) void recheckOne(call, check)
  }

  #tick(): void {
    for (const call of this.#calls) if (call.isClosed) this.#calls.delete(call)
    if (this.#calls.size > 0) {
      this.#onInterval()
      return
    }
    clearInterval(this.#timer)
    this.#timer = undefined
  }
}

async function recheckOne(call: OpenStream, check: Check): Promise<void> {
  const rejection = await check(call, [call.granted, ...call.retained].flat())
  if (rejection instanceof Status) call.abort(rejection)
}
