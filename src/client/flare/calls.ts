/** Calls of FlareDB's services; what fails is thrown as a `FlareError`. */

import type { Bytes } from '../../base/bytes.ts'
import type {
  AnswerStream,
  CallOptions,
  Endpoints,
  UnaryMethod,
  WriteOptions,
  Written,
} from '../endpoints.ts'
import { flareErrorOf } from './errors.ts'
import { Routes } from './routes.ts'

/** One that hangs, paused or cut off, is left for the next. */
const TRY_MS = 4000

export class Calls {
  readonly #endpoints: Endpoints
  readonly #routes: Routes

  constructor(endpoints: Endpoints) {
    this.#endpoints = endpoints
    this.#routes = new Routes(endpoints)
  }

  /** Of a call that is about one key, or begins at one: it goes to whoever leads there. */
  to<O extends CallOptions>(namespace: string, key: Bytes, options: O): O {
    return { ...options, heading: this.#routes.heading({ namespace, key }) }
  }

  /** Harmless twice: tried on until the deadline. */
  async read<Request, Response>(
    service: string,
    method: UnaryMethod<Request, Response>,
    request: Request,
    options: CallOptions = {},
  ): Promise<Response> {
    try {
      return await this.#endpoints.read(service, method, request, { tryMs: TRY_MS, ...options })
    } catch (error) {
      throw flareErrorOf(error, false)
    }
  }

  /** Sent again only if it was certainly not done, or if it is repeatable: the cluster knows it by its session. */
  async write<Request, Response>(
    service: string,
    method: UnaryMethod<Request, Response>,
    request: Request,
    options: WriteOptions = {},
  ): Promise<Response> {
    return (await this.written(service, method, request, options)).response
  }

  /** For answers that may say that nothing was written: after a lost try that is open. */
  async written<Request, Response>(
    service: string,
    method: UnaryMethod<Request, Response>,
    request: Request,
    options: WriteOptions = {},
  ): Promise<Written<Response>> {
    try {
      return await this.#endpoints.write(service, method, request, { tryMs: TRY_MS, ...options })
    } catch (error) {
      throw flareErrorOf(error, true)
    }
  }

  /** Many answers to one request; what fails is thrown as gRPC has it. */
  stream<Request, Response>(
    service: string,
    method: UnaryMethod<Request, Response>,
    request: Request,
  ): AnswerStream<Response> {
    try {
      return this.#endpoints.stream(service, method, request)
    } catch (error) {
      throw flareErrorOf(error, false)
    }
  }

  close(): void {
    this.#endpoints.close()
  }
}
