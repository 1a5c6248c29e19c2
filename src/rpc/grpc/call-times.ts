/** How long calls with one answer took, by method, under the name that dashboards of gRPC know. */

import type { Meter } from '../../base/ports/meter.ts'
import type { EndedCall } from './call-context.ts'
import type { Method } from './service.ts'

export class CallTimes {
  readonly #meter: Meter
  readonly #names = new Map<Method, string>()

  constructor(meter: Meter) {
    this.#meter = meter
  }

  ended({ method, tookMs }: EndedCall): void {
    let name = this.#names.get(method)
    if (name === undefined) {
      name = `grpc_server_handling_seconds{${method.labels}}`
      this.#names.set(method, name)
    }
    this.#meter.observe(name, tookMs / 1000)
  }
}
