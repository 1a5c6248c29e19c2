import type { StreamingHandler } from '../../rpc/grpc/service.ts'
import type { Chainfire } from '../chainfire/router/chainfire.ts'
import { REFUSALS } from './errors.ts'

const ELECTION_MS = 1_000
const PATIENCE = 3

export const wantsLeader = (fields: Readonly<Record<string, string>>): boolean =>
  fields.hasleader === 'true'

/**
 * Implements etcd's require-leader option (metadata `hasleader: true`). It polls for a leader while
 * such streams are open, and fails them after three election timeouts without one.
 */
export class LeaderMonitor {
  readonly #chainfire: Chainfire
  readonly #streams = new Set<() => void>()
  #timer: NodeJS.Timeout | undefined
  #missed = 0

  constructor(chainfire: Chainfire) {
    this.#chainfire = chainfire
  }

  async hasLeader(): Promise<boolean> {
    const { leader } = await this.#chainfire.status()
    return leader !== undefined
  }

  /** Wraps a handler so that its require-leader streams fail when there is no leader. */
  guarding<Request, Response>(
    handler: StreamingHandler<Request, Response>,
  ): StreamingHandler<Request, Response> {
    return (call) => {
      const listener = handler(call)
      if (!wantsLeader(call.fields)) return listener
      const lost = () => {
        this.#forget(lost)
        call.finish(REFUSALS.noLeader)
        listener.gone()
      }
      this.#remember(lost)
      return {
        message: (request) => listener.message(request),
        rejected: (request, status) => listener.rejected?.(request, status) ?? false,
        halfClosed: () => listener.halfClosed(),
        drained: () => listener.drained(),
        gone: () => {
          this.#forget(lost)
          listener.gone()
        },
      }
    }
  }

  #remember(lost: () => void): void {
    this.#streams.add(lost)
    if (this.#timer) return
    this.#missed = 0
    this.#timer = setInterval(() => void this.#look(), ELECTION_MS)
    this.#timer.unref()
  }

  #forget(lost: () => void): void {
    this.#streams.delete(lost)
    if (this.#streams.size > 0) return
    clearInterval(this.#timer)
    this.#timer = undefined
  }

  async #look(): Promise<void> {
    this.#missed = (await this.hasLeader()) ? 0 : this.#missed + 1
    if (this.#missed < PATIENCE) return
    this.#missed = 0
    for (const lost of [...this.#streams]) lost()
  }
}
