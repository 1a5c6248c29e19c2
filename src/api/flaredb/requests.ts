/** Counts FlareDB's calls by namespace. Only such as there are: clients choose the names they ask for. */

import type { Meter } from '../../base/ports/meter.ts'
import type { EndedCall } from '../../rpc/grpc/call-context.ts'
import { Code } from '../../rpc/grpc/status.ts'

/** Of one thread; the rest is counted together. */
const NAMESPACES_COUNTED = 1000
const OTHERS = 'others'

export class FlareRequests {
  readonly #meter: Meter
  readonly #names = new Map<string, Map<string, string>>()

  constructor(meter: Meter) {
    this.#meter = meter
  }

  ended({ method, code, story }: EndedCall): void {
    const namespace = story?.namespace
    if (namespace === undefined) return
    const outcome = code === Code.OK ? 'ok' : 'failed'
    this.#meter.count(this.#name(namespace, `${method.name}",outcome="${outcome}`))
  }

  #name(namespace: string, what: string): string {
    const known = this.#names.get(namespace)
    if (known === undefined && this.#names.size > NAMESPACES_COUNTED) {
      return this.#name(OTHERS, what)
    }
    const names = known ?? new Map<string, string>()
    if (known === undefined) this.#names.set(namespace, names)
    let name = names.get(what)
    if (name === undefined) {
      name = `plasma_flare_requests_total{namespace="${namespace}",method="${what}"}`
      names.set(what, name)
    }
    return name
  }
}
