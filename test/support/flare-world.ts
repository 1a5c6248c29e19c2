/** FlareDB's calls over real actors on inline nodes, with a driver that founds namespaces by itself. */

import assert from 'node:assert/strict'
import { inspect } from 'node:util'
import { flareFace } from '../../src/api/flaredb/router/face.ts'
import type {
  Committed,
  Flare,
  NamedMutation,
  Outcome,
} from '../../src/api/flaredb/router/flare.ts'
import type { NodeName } from '../../src/base/ids.ts'
import {
  type FoundRow,
  regionId,
  type Timestamp,
  type WriteOp,
} from '../../src/core/region/types.ts'
import { RegionCluster, type RegionClusterOptions } from './region-cluster.ts'
import { key, text } from './scripted-regions.ts'

export const putOf = (name: string, value: string): WriteOp => ({
  key: key(name),
  action: 'put',
  value: key(value),
  ttlMs: 0,
  expect: undefined,
})

export const mutationOf = (name: string, value: string): NamedMutation => ({
  namespace: '',
  key: key(name),
  action: 'put',
  value: key(value),
})

export class FlareWorld {
  readonly cluster: RegionCluster
  readonly #faces = new Map<NodeName, Flare>()

  constructor(options: Partial<RegionClusterOptions> = {}) {
    this.cluster = new RegionCluster({ nodes: 3, driver: true, ...options })
  }

  /** On a node that runs. */
  flare(node = this.cluster.names[0] as NodeName): Flare {
    let face = this.#faces.get(node)
    if (face === undefined) {
      face = flareFace(this.cluster.node(node).outside(1), { node, timeoutMs: 15_000 })
      this.#faces.set(node, face)
    }
    return face
  }

  async outcome<T>(call: Promise<Outcome<T>>): Promise<Outcome<T>> {
    return await this.cluster.answer(call, 60_000)
  }

  async value<T>(call: Promise<Outcome<T>>): Promise<T> {
    const told = await this.outcome(call)
    assert.ok(told.ok, inspect(told))
    return told.value
  }

  async put(name: string, value: string, at?: NodeName): Promise<void> {
    await this.value(this.flare(at).write('', putOf(name, value), undefined))
  }

  async read(names: readonly string[], at?: Timestamp, node?: NodeName): Promise<string[]> {
    const rows: readonly FoundRow[] = await this.value(this.flare(node).get('', names.map(key), at))
    return rows.map((row) => text(row.value))
  }

  async stamp(): Promise<Timestamp> {
    return (await this.value(this.flare().stamps(1))).first
  }

  async commit(start: Timestamp, mutations: readonly NamedMutation[]): Promise<Committed> {
    return await this.value(this.flare().commit(start, mutations))
  }

  /** Cuts the first region at this key, and waits until both parts are led. */
  async split(at: string): Promise<void> {
    const action = { action: 'split', keys: [key(at)] } as const
    for (let tries = 0; ; tries++) {
      const done = await this.outcome(this.flare().actOnRegion(regionId(1), action))
      if (done.ok) break
      assert.ok(tries < 50, inspect(done))
      await this.cluster.world.advance(200)
    }
    for (let waited = 0; waited < 20_000; waited += 200) {
      const { regions } = await this.value(this.flare().regions('', regionId(0), 10))
      if (regions.length === 2 && regions.every(({ leader }) => leader !== undefined)) return
      await this.cluster.world.advance(200)
    }
    assert.fail('the region was not split')
  }
}
