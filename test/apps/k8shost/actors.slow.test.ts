// @covers apps/k8shost

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ActorError, simulate } from 'plasma-cluster/sim'
import { cluster as plane, REJECTED_TTL_MS, registry } from '../../../apps/k8shost/actors.ts'

const LIMITS = { total: 3, perProject: 2 }
const KEYS = ['o/a/1', 'o/a/2', 'o/a/3', 'o/b/1', 'o/b/2']

function ignoreFault(error: unknown): undefined {
  const codes = ['unavailable', 'overloaded', 'undetermined']
  if (!(error instanceof ActorError && codes.includes(error.code))) throw error
}

test('under faults, the registry and the clusters agree, within the limits', async () => {
  await simulate({
    actors: [plane, registry],
    level: 'cluster',
    seeds: 4,
    async setup({ cluster }) {
      await cluster.actor(registry, 'main').heartbeat(LIMITS)
      return { ids: new Set<string>(), owners: new Map<string, string>() }
    },
    async workload({ cluster, random, running, shared }) {
      const server = cluster.actor(registry, 'main')
      while (running()) {
        const tenant = cluster.actor(plane, random.pick(KEYS))
        // It may be the ID of a control plane that is gone, as in a late call of an earlier server.
        const id = random.pick([...shared.ids, 'none'].slice(-4))
        const status = { phase: 'ready', error: '', url: id } as const
        const call = random.pick<() => Promise<unknown>>([
          () => tenant.create(),
          () => tenant.create(),
          () => tenant.delete(),
          () => server.report({ id, status }),
          () => server.cleaned({ id }),
        ])
        await call().catch(ignoreFault)
      }
    },
    invariants: {
      limits({ states, shared }) {
        const planes = states(registry).get('main')?.planes ?? []
        for (const { id, key } of planes) {
          assert.equal(shared.owners.get(id) ?? key, key, 'an ID was used again')
          shared.ids.add(id)
          shared.owners.set(id, key)
        }
        const inA = planes.filter(({ key }) => key.startsWith('o/a/'))
        return planes.length <= LIMITS.total && inA.length <= LIMITS.perProject
      },
      ownStatus: ({ states }) =>
        [...states(plane).values()].every(({ status }) => !status?.url || status.url === status.id),
    },
    check({ states }) {
      const listed = (states(registry).get('main')?.planes ?? []).map(
        ({ key, id, deleting }) => `${key} ${id} ${deleting}`,
      )
      const wanted = [...states(plane)]
        .filter(([, { status }]) => status?.phase !== 'rejected')
        .map(([key, { status }]) => `${key} ${status?.id} ${status?.phase === 'deleting'}`)
      assert.deepEqual(listed.sort(), wanted.sort())
    },
  })
})

test('a status comes only from the registry, and says when the server is gone', async () => {
  await simulate({
    actors: [plane, registry],
    seeds: 1,
    clients: 1,
    async workload({ cluster, sleep }) {
      const [tenant, server] = [cluster.actor(plane, 'o/a/1'), cluster.actor(registry, 'main')]
      const status = async (afterMs = 1000) => {
        await sleep(afterMs)
        return (await cluster.inspect(plane, 'o/a/1'))?.state.status
      }
      await tenant.create()
      assert.equal((await status())?.phase, 'rejected')
      await server.heartbeat(LIMITS)
      assert.deepEqual([await tenant.create(), await tenant.create()], [true, false])
      const id = (await status())?.id ?? ''
      const ready = { phase: 'ready', error: '' } as const
      await assert.rejects(cluster.call(plane.kind, 'o/a/1', 'observed', ready), {
        code: 'not-found',
      })
      await assert.rejects(cluster.call(registry.kind, 'main', 'add'), { code: 'not-found' })
      // Another instance of the kind, which a project might own.
      await cluster.actor(registry, 'other').report({ id, status: ready })
      assert.equal((await status())?.phase, 'pending')
      await server.report({ id, status: ready })
      await server.cleaned({ id })
      assert.equal((await status())?.phase, 'ready')
      assert.equal((await status(32_000))?.phase, 'unknown')
      await tenant.delete()
      assert.equal((await status())?.phase, 'deleting')
      await server.cleaned({ id })
      assert.equal(await status(), undefined)
      assert.equal(await tenant.delete(), false)
    },
  })
})

test('a rejected control plane is forgotten, unless it was created again', async () => {
  await simulate({
    actors: [plane, registry],
    seeds: 1,
    clients: 1,
    stageLimitMs: 2 * REJECTED_TTL_MS,
    async workload({ cluster, sleep }) {
      const keys = ['o/a/1', 'o/a/2']
      for (const key of keys) await cluster.actor(plane, key).create()
      await sleep(1000)
      await cluster.actor(registry, 'main').heartbeat(LIMITS)
      await cluster.actor(plane, 'o/a/2').create()
      await sleep(REJECTED_TTL_MS + 5000)
      assert.equal(await cluster.inspect(plane, 'o/a/1'), undefined)
      assert.equal((await cluster.inspect(plane, 'o/a/2'))?.state.status?.phase, 'unknown')
    },
  })
})
