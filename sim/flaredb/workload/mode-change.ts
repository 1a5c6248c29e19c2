/**
 * A namespace that is turned from one mode to the other and back while clients use it and everything breaks. At the end
 * it has one mode, and every node shows the same, without anything that was acknowledged missing.
 */

import type { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import type { NamespaceMode } from '../../../src/core/flaredb/region/types.ts'
import type { Finding } from '../../engine/checkers/violation.ts'
import { unlike } from '../checkers/convergence.ts'
import { checkTurning } from '../checkers/mode-change.ts'
import { seen } from './client-context.ts'
import { TURNING_NAMESPACE, TurningClient } from './mode-change-client.ts'
import type { TurningCall } from './turning-history.ts'
import { bytesOf } from '../../chainfire/workload/requests.ts'
import type { Stream } from '../../engine/world/random.ts'
import type { World } from '../../engine/world/world.ts'

const AGAIN_US = 400_000
const CLIENTS = 4
const KEYS = 40
const OPERATIONS = 900
/** So that calls and faults fill about the same span. */
const PACE_US = 90_000
/** Between an operator's wishes, at least. */
const REST_US = 2_500_000

export class TurningPart {
  readonly #world: World
  readonly #calls: () => FlareRouter | undefined
  readonly #history: TurningCall[] = []
  readonly #clients: TurningClient[] = []
  readonly #keys = Array.from({ length: KEYS }, (_, i) => `turn${String(i).padStart(2, '0')}`)
  readonly #random: Stream
  #begun = 0
  #stopped = false
  #made = false
  /** As the driver says when all is healed. */
  #doing: string | undefined
  #asking = false
  #shown: TurningCall[] | undefined

  constructor(world: World, calls: () => FlareRouter | undefined) {
    this.#world = world
    this.#calls = calls
    const { kernel, randomness } = world
    this.#random = randomness.stream('turning', '')
    const place = {
      kernel,
      calls: this.#history,
      keys: this.#keys,
      paceUs: PACE_US,
      enter: () => this.#calls(),
      mayCall: () => !this.#stopped && this.#begun++ < OPERATIONS,
    }
    for (let i = 1; i <= CLIENTS; i++) {
      this.#clients.push(new TurningClient(place, randomness.stream('turning', `t${i}`), i))
    }
  }

  /** Again until it is there: whoever was asked may die. */
  make(): void {
    if (this.#made) return
    this.#soon(AGAIN_US, () => this.make())
    this.#calls()?.admin.createNamespace(TURNING_NAMESPACE, 'eventual', (told) => {
      if (this.#made || (!told.ok && told.problem.reason !== 'exists')) return
      this.#made = true
      for (const client of this.#clients) client.start()
      this.#turn()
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
    if (!this.finished) return ['a client of the turning namespace waits']
    if (this.#shown !== undefined) return []
    this.#look()
    return [`the namespace that turns is still turning, or not shown: ${this.#doing}`]
  }

  judge(): Finding[] {
    return checkTurning([...this.#history, ...(this.#shown ?? [])])
  }

  /** The other mode is wanted, or, if a change is under way, perhaps the one that it had. */
  #turn(): void {
    if (this.#stopped) return
    this.#soon(REST_US + this.#random.below(2 * REST_US), () => this.#turn())
    this.#calls()?.admin.namespaces(TURNING_NAMESPACE, (told) => {
      const view = told.ok ? told.value[0] : undefined
      if (view === undefined || this.#stopped) return
      const { mode } = view.namespace
      const other = mode === 'strong' ? 'eventual' : 'strong'
      const back = view.doing !== undefined && this.#random.below(3) === 0
      if (view.doing === undefined || back) {
        this.#calls()?.admin.turnNamespace(TURNING_NAMESPACE, back ? mode : other, () => {})
      }
    })
  }

  /** When all is healed: the mode, then every key through some node. */
  #look(): void {
    if (this.#asking) return
    this.#asking = true
    this.#soon(AGAIN_US * 12, () => {
      this.#asking = false
    })
    this.#calls()?.admin.namespaces(TURNING_NAMESPACE, (told) => {
      const view = told.ok ? told.value[0] : undefined
      this.#doing = view?.doing ?? view?.namespace.mode
      if (view !== undefined && view.doing === undefined) this.#show(view.namespace.mode)
    })
  }

  #show(mode: NamespaceMode): void {
    const calls = this.#calls()
    const { kernel } = this.#world
    const invokeUs = kernel.nowUs
    const keys = this.#keys.map(bytesOf)
    const done: Parameters<FlareRouter['rawGet']>[2] = (told) => {
      if (!told.ok || this.#shown !== undefined) return
      const rows = new Map(told.value.map(seen).map((row) => [row.key, row]))
      // Of whatever mode: replicas have had the time to become the same.
      this.#shown = this.#keys.map((key) => ({
        type: 'read',
        client: 'the end',
        key,
        mode: 'strong',
        invokeUs,
        returnUs: kernel.nowUs,
        row: rows.get(key),
      }))
    }
    if (mode === 'strong') calls?.get(TURNING_NAMESPACE, keys, undefined, done)
    else if (unlike(this.#world).length === 0) calls?.rawGet(TURNING_NAMESPACE, keys, done)
  }

  #soon(delayUs: number, run: () => void): void {
    this.#world.kernel.after(delayUs, { node: '', kind: 'turning' }, run)
  }
}
