/** The eventual namespace of a run: made beside the other, used by clients of its own, judged for itself. */

import type { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import type { Finding } from '../../engine/checkers/violation.ts'
import { checkConverged, unlike } from '../checkers/convergence.ts'
import { checkEventualCalls } from '../checkers/eventual-calls.ts'
import { EVENTUAL_NAMESPACE, EventualClient } from './eventual-client.ts'
import type { EventualCall } from './eventual-history.ts'
import type { World } from '../../engine/world/world.ts'

const AGAIN_US = 400_000
const CLIENTS = 4
const KEYS = 60
const OPERATIONS = 900
/** So that calls and faults fill about the same span. */
const PACE_US = 90_000

export class EventualPart {
  readonly #world: World
  readonly #calls: () => FlareRouter | undefined
  readonly #history: EventualCall[] = []
  readonly #clients: EventualClient[] = []
  #begun = 0
  #stopped = false
  made = false

  constructor(world: World, calls: () => FlareRouter | undefined) {
    this.#world = world
    this.#calls = calls
    const { kernel, randomness } = world
    const place = {
      kernel,
      calls: this.#history,
      keys: Array.from({ length: KEYS }, (_, i) => `e${String(i).padStart(2, '0')}`),
      paceUs: PACE_US,
      enter: () => this.#calls(),
      mayCall: () => !this.#stopped && this.#begun++ < OPERATIONS,
    }
    for (let i = 1; i <= CLIENTS; i++) {
      this.#clients.push(new EventualClient(place, randomness.stream('eventual', `e${i}`), i))
    }
  }

  /** Again until it is there: whoever was asked may die. */
  make(): void {
    if (this.made) return
    this.#world.kernel.after(AGAIN_US, { node: '', kind: 'setup' }, () => this.make())
    this.#calls()?.admin.createNamespace(EVENTUAL_NAMESPACE, 'eventual', (told) => {
      if (this.made || (!told.ok && told.problem.reason !== 'exists')) return
      this.made = true
      for (const client of this.#clients) client.start()
    })
  }

  get finished(): boolean {
    return this.#clients.every(({ finished }) => finished)
  }

  stop(): void {
    this.#stopped = true
  }

  /** What still keeps it from being at rest. */
  lacking(): readonly string[] {
    return this.finished ? unlike(this.#world) : ['a client of the eventual namespace waits']
  }

  judge(): Finding[] {
    const { flare } = this.#world
    if (flare === undefined) return []
    return [...checkEventualCalls(this.#history, flare.eventual), ...checkConverged(this.#world)]
  }

  get operations(): number {
    return this.#history.length
  }
}
