/** Sends FlareDB requests, and converts failures to `FlareError`. */

import type { Bytes } from '../../base/bytes.ts'
import type { ClientClock } from '../clock.ts'
import type {
  CallOptions,
  Endpoints,
  UnaryMethod,
  WriteOptions,
  WriteResult,
} from '../endpoints.ts'
import type { Stream } from '../stream.ts'
import { flareErrorOf } from './errors.ts'
import { Routes } from './routes.ts'

/** Fails over from a node that is paused or partitioned. */
const ATTEMPT_TIMEOUT_MS = 4000

export class Calls {
  readonly #endpoints: Endpoints
  readonly #routes: Routes

  constructor(endpoints: Endpoints) {
    this.#endpoints = endpoints
    this.#routes = new Routes(endpoints)
  }

  /** Adds a hint that routes the request to the leader of the key's region. */
  routed<O extends CallOptions>(namespace: string, key: Bytes, options: O): O {
    return { ...options, route: this.#routes.hintFor({ namespace, key }) }
  }

  /** Retries until the deadline. */
  async read<Request, Response>(
    service: string,
    method: UnaryMethod<Request, Response>,
    request: Request,
    options: CallOptions = {},
  ): Promise<Response> {
    try {
      return await this.#endpoints.read(service, method, request, {
        tryMs: ATTEMPT_TIMEOUT_MS,
        ...options,
      })
    } catch (error) {
      throw flareErrorOf(error, false)
    }
  }

  /** Retries only if the write certainly was not applied, or if it is `repeatable`. */
  async write<Request, Response>(
    service: string,
    method: UnaryMethod<Request, Response>,
    request: Request,
    options: WriteOptions = {},
  ): Promise<Response> {
    return (await this.writeTracked(service, method, request, options)).response
  }

  /** Like `write`, but also reports a lost attempt, which makes a rejection inconclusive. */
  async writeTracked<Request, Response>(
    service: string,
    method: UnaryMethod<Request, Response>,
    request: Request,
    options: WriteOptions = {},
  ): Promise<WriteResult<Response>> {
    try {
      return await this.#endpoints.write(service, method, request, {
        tryMs: ATTEMPT_TIMEOUT_MS,
        ...options,
      })
    } catch (error) {
      throw flareErrorOf(error, true)
    }
  }

  /** Opens a server stream. The stream itself throws `CallFailed`. @internal */
  stream<Request, Response>(
    service: string,
    method: UnaryMethod<Request, Response>,
    request: Request,
  ): Stream<Request, Response> {
    try {
      return this.#endpoints.stream(service, method, request)
    } catch (error) {
      throw flareErrorOf(error, false)
    }
  }

  /** See `Endpoints.loginCheck`. */
  loginCheck(): ReturnType<Endpoints['loginCheck']> {
    return this.#endpoints.loginCheck()
  }

  /** Returns the milliseconds that a call with these options may take. */
  timeoutOf({ timeoutMs }: CallOptions): number {
    return timeoutMs ?? this.#endpoints.timeoutMs
  }

  /** @internal */
  get clock(): ClientClock {
    return this.#endpoints.clock
  }

  get isClosed(): boolean {
    return this.#endpoints.isClosed
  }

  close(): void {
    this.#endpoints.close()
  }
}
