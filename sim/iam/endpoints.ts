/**
 * IAM's request-side components on the shards of simulated nodes, assembled as in a real node:
 * policy cache, audit client and token service. An endpoint dies with its shard, and its pending
 * calls never return.
 */

import { AuditClient } from '../../src/api/iam/state/audit-client.ts'
import { PolicyCache } from '../../src/api/iam/state/policy-cache.ts'
import { Bootstrap } from '../../src/api/iam/tokens/bootstrap.ts'
import { createTokenComponents, type TokenComponents } from '../../src/api/iam/tokens/components.ts'
import { nodeName } from '../../src/base/ids.ts'
import { NOOP_METER } from '../../src/base/ports.ts'
import type { AuditBufferOptions } from '../../src/core/iam/audit/buffer.ts'
import type { Shard } from '../../src/runtime/shard.ts'
import type { SimNode } from '../engine/world/node.ts'
import type { RandomStream } from '../engine/world/random.ts'
import type { World } from '../engine/world/world.ts'
import { STALE_MS } from './checkers/token-model.ts'
import { installDeterministicCrypto } from './web-crypto.ts'

const AUDIT_BUFFER: AuditBufferOptions = {
  allowsEvery: 3,
  whenFull: 'drop-allows',
  capacity: 60,
}

const TIMEOUT_MS = 3000

const TOKENS = { issuer: 'urn:plasma:sim', secrets: ['the secret of a run'] }

export interface Endpoint {
  readonly name: string
  readonly node: SimNode
  readonly shard: Shard
  readonly policy: PolicyCache
  readonly audit: AuditClient
  readonly bootstrap: Bootstrap
  readonly tokens: TokenComponents
}

export class Endpoints {
  readonly #world: World
  readonly #endpoints = new Map<Shard, Endpoint>()

  constructor(world: World) {
    this.#world = world
    installDeterministicCrypto()
  }

  /** Returns an endpoint on a random running node. */
  pick(random: RandomStream): Endpoint | undefined {
    const up = this.#world.nodes.filter((node) => node.up && !node.paused)
    return up.length === 0 ? undefined : this.pickOn(random.pick(up), random)
  }

  /** Returns the endpoint of a random shard of the node, if that shard is running. */
  pickOn(node: SimNode, random: RandomStream): Endpoint | undefined {
    const { workers } = node.setup
    const shard = node.shards[workers === 0 ? 0 : random.between(1, workers)]
    if (shard === undefined) return undefined
    let endpoint = this.#endpoints.get(shard)
    if (endpoint === undefined) {
      endpoint = this.#create(node, shard)
      this.#endpoints.set(shard, endpoint)
    }
    return endpoint
  }

  /** Endpoints whose shards are still running. */
  get running(): readonly Endpoint[] {
    return [...this.#endpoints.values()].filter(isRunning)
  }

  #create(node: SimNode, shard: Shard): Endpoint {
    const { randomness, microtasks } = this.#world
    // "door" is a former name for an endpoint. It stays because the name seeds a random stream and
    // is stored in audit records, so changing it would change every run.
    const name = `door ${this.#endpoints.size}`
    const external = microtasks.wrap(shard.external)
    const group = { node: nodeName(node.name), roster: () => node.files.roster }
    const timeouts = { timeoutMs: TIMEOUT_MS, maxStalenessMs: STALE_MS }
    const policy = new PolicyCache(external, { ...group, ...timeouts })
    const audit = new AuditClient({ ...group, external, buffer: AUDIT_BUFFER })
    const secrets = randomness.stream('secrets', name)
    const common = {
      clock: node.setup.clock,
      randomBytes: (length: number) => Uint8Array.from({ length }, () => secrets.below(256)),
      fetch: () => Promise.reject(new Error('the simulator has no external issuers')),
      meter: NOOP_METER,
    }
    const bootstrap = new Bootstrap({ ...common, policy })
    const tokens = createTokenComponents({ ...TOKENS, ...common, policy, bootstrap, audit })
    return { name, node, shard, policy, audit, bootstrap, tokens }
  }
}

export const isRunning = ({ node, shard }: Endpoint): boolean => node.shards.includes(shard)
