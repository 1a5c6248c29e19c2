/**
 * Requests of `Admin.Timestamps` on one thread. The oracle is rate-limited and serves in order, so bulk requests go to it
 * one at a time: otherwise every transaction would wait behind all of them.
 */

import type { AsyncFlareRouter } from '../flaredb/router/async-router.ts'
import { errorOutcome } from '../flaredb/router/outcome.ts'
import { TIMESTAMPS_BULK_ABOVE, TIMESTAMPS_BULK_WAITING_MAX } from './limits.ts'

const TOO_MANY = errorOutcome(
  'overloaded',
  `${TIMESTAMPS_BULK_WAITING_MAX} requests for more than ${TIMESTAMPS_BULK_ABOVE} timestamps are waiting; retry later, or ask for fewer`,
)

export class TimestampRequests {
  #last: Promise<unknown> = Promise.resolve()
  #waiting = 0

  async draw(flare: AsyncFlareRouter, count: number): ReturnType<AsyncFlareRouter['stamps']> {
    if (count <= TIMESTAMPS_BULK_ABOVE) return flare.stamps(count)
    if (this.#waiting >= TIMESTAMPS_BULK_WAITING_MAX) return TOO_MANY
    this.#waiting++
    const drawn = this.#last.then(() => flare.stamps(count))
    this.#last = Promise.allSettled([drawn]).then(() => this.#waiting--)
    return drawn
  }
}
