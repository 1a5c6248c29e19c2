/** A gRPC server of methods of every kind, over a door, with a gate and a guard that fields of a call command. */

import { createServer } from 'node:net'
import type { Gate } from '../../src/api/gate/gate.ts'
import { MetricsRegistry } from '../../src/base/meter-book.ts'
import { NOOP_LOG } from '../../src/base/ports/log.ts'
import type { CallContext } from '../../src/rpc/grpc/call-context.ts'
import { GrpcServer } from '../../src/rpc/grpc/grpc-server.ts'
import { service } from '../../src/rpc/grpc/service.ts'
import { Code, Status } from '../../src/rpc/grpc/status.ts'
import { Deadlines } from '../../src/rpc/grpc/timeout.ts'
import { FrameDoor } from '../../src/rpc/h2/frame-door.ts'
import {
  HealthCheckRequest,
  HealthCheckResponse,
  type HealthCheckResponse_ServingStatus as Serving,
} from '../../src/rpc/proto/grpc/health/v1/health.ts'
import { ETCD_DOOR, type Fields } from '../../src/rpc/transport.ts'

/** Bytes of a request's message. */
export const MAX = 1024

/** Methods of every kind over the health messages: small, and their text can carry anything. */
const CHECK = {
  requestType: HealthCheckRequest,
  requestStream: false,
  responseType: HealthCheckResponse,
  responseStream: false,
} as const
const TEST_SERVICE = {
  fullName: 'test.Echo',
  methods: {
    length: { ...CHECK, name: 'Length' },
    refuse: { ...CHECK, name: 'Refuse' },
    throw: { ...CHECK, name: 'Throw' },
    never: { ...CHECK, name: 'Never' },
    absent: { ...CHECK, name: 'Absent' },
    count: { ...CHECK, name: 'Count', requestStream: true },
    down: { ...CHECK, name: 'Down', responseStream: true },
    both: { ...CHECK, name: 'Both', requestStream: true, responseStream: true },
  },
} as const

export const said = (text: string): Uint8Array =>
  HealthCheckRequest.encode({ service: text }).finish()
export const statusIn = (body: Buffer): number =>
  HealthCheckResponse.decode(body.subarray(5)).status

const DENIED = new Status(Code.PERMISSION_DENIED, 'not for you')

/** By a field: nothing, at once, or only once others had their turn; a message that says "no" is refused. */
function verdictOf(
  fields: Fields,
  { service: text }: HealthCheckRequest,
): ReturnType<Gate['admit']> {
  const verdict = text.startsWith('no') ? DENIED : undefined
  if (fields['x-gate'] === 'now') return verdict
  if (fields['x-gate'] === 'later') return new Promise((resolve) => setImmediate(resolve, verdict))
  if (fields['x-gate'] === 'broken') return Promise.reject(new Error('a bug of the gate'))
  return undefined
}

export class EchoServer {
  readonly meter = new MetricsRegistry()
  readonly gone: string[] = []
  readonly server: GrpcServer
  readonly door: FrameDoor
  readonly #tcp = createServer((socket) => this.door.accept(socket))

  constructor() {
    const context: CallContext = {
      maxMessageBytes: MAX,
      guard: (fields) =>
        fields['x-guard'] === 'no' ? new Status(Code.UNAVAILABLE, 'guarded') : undefined,
      gate: { admit: ({ fields }, request) => verdictOf(fields, request as HealthCheckRequest) },
      ended() {},
      deadlines: new Deadlines(),
      running: new Set(),
      meter: this.meter,
      log: NOOP_LOG,
    }
    this.server = new GrpcServer(context, [this.#service()])
    this.door = new FrameDoor(ETCD_DOOR, (stream) => this.server.open(stream))
  }

  #service() {
    const gone = this.gone
    return service(TEST_SERVICE, {
      // The length of the text comes back as if it were a status.
      length: async (request) => ({ status: request.service.length as Serving }),
      refuse: async (request) => new Status(Code.FAILED_PRECONDITION, request.service),
      throw: async () => {
        throw new Error('a bug of ours')
      },
      never: () => new Promise(() => {}),
      count: (call) => {
        let count = 0
        return {
          message: () => count++,
          halfClosed: () => {
            call.send({ status: count as Serving })
            call.finish()
          },
          drained() {},
          gone: () => gone.push('count'),
        }
      },
      down: (call) => ({
        message({ service: text }) {
          for (let i = 0; i < text.length; i++) call.send({ status: i as Serving })
          if (text === 'wait') return
          call.finish(text === 'fail' ? new Status(Code.ABORTED, 'after all') : undefined)
        },
        halfClosed() {},
        drained() {},
        gone: () => gone.push('down'),
      }),
      both: (call) => ({
        message({ service: text }) {
          call.send({ status: text.length as Serving })
        },
        halfClosed: () => call.finish(),
        drained() {},
        gone: () => gone.push('both'),
      }),
    })
  }

  listen(): Promise<number> {
    return new Promise((resolve) => {
      this.#tcp.listen(0, '127.0.0.1', () => {
        resolve((this.#tcp.address() as { port: number }).port)
      })
    })
  }

  async close(): Promise<void> {
    const stopped = new Promise((resolve) => this.#tcp.close(resolve))
    await this.door.close(0)
    await stopped
  }
}
