/**
 * IAM on the threads of simulated nodes, put together as a node does it: who follows the policy, notes decisions, gives out
 * tokens and reads them. A thread that died is no door any more; whoever waits there hears nothing.
 */

import { Bootstrap } from '../../src/api/gate/bootstrap.ts'
import { AuditClient } from '../../src/api/iam/state/audit-client.ts'
import { PolicyCache } from '../../src/api/iam/state/policy-cache.ts'
import { officeOf } from '../../src/api/iam/tokens/node-office.ts'
import type { TokenOffice } from '../../src/api/iam/tokens/office.ts'
import { nodeName } from '../../src/base/ids.ts'
import { NOOP_METER } from '../../src/base/ports/meter.ts'
import type { Shard } from '../../src/runtime/shard.ts'
import type { SimNode } from '../engine/world/node.ts'
import type { Stream } from '../engine/world/random.ts'
import { answerAtOnce } from './web-crypto.ts'
import type { World } from '../engine/world/world.ts'
import { DESK } from './audit-options.ts'

const TIMEOUT_MS = 3000
const STALE_MS = 2000
/** Clocks of a run go at most so much faster or slower than its time. */
const DRIFT = 1.2
/** For so long a node that hears nothing may go by what it knew. */
export const STALE_US = STALE_MS * DRIFT * 1000

const TOKENS = { issuer: 'urn:plasma:sim', secrets: ['the secret of a run'] }

export interface Door {
  readonly name: string
  readonly node: SimNode
  readonly shard: Shard
  readonly policy: PolicyCache
  readonly audit: AuditClient
  readonly bootstrap: Bootstrap
  readonly tokens: TokenOffice
}

export class Doors {
  readonly #world: World
  readonly #doors = new Map<Shard, Door>()

  constructor(world: World) {
    this.#world = world
    answerAtOnce()
  }

  /** Of some node that runs. */
  some(random: Stream): Door | undefined {
    const up = this.#world.nodes.filter((node) => node.up && !node.paused)
    return up.length === 0 ? undefined : this.on(random.pick(up), random)
  }

  /** Some thread of the node, if it runs. */
  on(node: SimNode, random: Stream): Door | undefined {
    const { workers } = node.setup
    const shard = node.shards[workers === 0 ? 0 : random.between(1, workers)]
    if (shard === undefined) return undefined
    let door = this.#doors.get(shard)
    if (door === undefined) {
      door = this.#open(node, shard)
      this.#doors.set(shard, door)
    }
    return door
  }

  /** Those whose threads are there. */
  get living(): readonly Door[] {
    return [...this.#doors.values()].filter(isThere)
  }

  #open(node: SimNode, shard: Shard): Door {
    const { founders, randomness, stirring } = this.#world
    const name = `door ${this.#doors.size}`
    const external = stirring.around(shard.external)
    const group = { node: nodeName(node.name), founders }
    const times = { timeoutMs: TIMEOUT_MS, maxStalenessMs: STALE_MS }
    const policy = new PolicyCache(external, { ...group, ...times })
    const audit = new AuditClient({ ...group, external, buffer: DESK })
    const secrets = randomness.stream('secrets', name)
    const host = {
      clock: node.setup.clock,
      draw: (length: number) => Uint8Array.from({ length }, () => secrets.below(256)),
      fetch: () => Promise.reject(new Error('there is nobody outside')),
      meter: NOOP_METER,
    }
    const bootstrap = new Bootstrap({ ...host, policy })
    const tokens = officeOf({ ...TOKENS, ...host, policy, bootstrap, audit })
    return { name, node, shard, policy, audit, bootstrap, tokens }
  }
}

export const isThere = ({ node, shard }: Door): boolean => node.shards.includes(shard)
