/** Runs that the real library of Plasma 0.3.0 has begun go on under this one, with their old meaning. */

import assert from 'node:assert/strict'
import { dirname, join } from 'node:path'
import { before, describe, it } from 'node:test'
import { ApplicationError, defineEffect, z } from 'plasma-cluster/actors'
import * as current from 'plasma-cluster/workflows'
import type { DurableActor } from '../../src/actors/index.ts'
import { must } from '../../src/base/assert.ts'
import { buildRelease, unlessInHistory } from '../releases/build.ts'
import { RELEASES } from '../releases/releases.ts'
import { DurableWorld } from '../support/durable-world.ts'
import { DAY, diary, errorOf } from './support.ts'

const RELEASE = must(
  RELEASES.find(({ release }) => release === '0.3.0'),
  'it is recorded',
)

const signals = { go: z.unknown(), other: z.unknown() }
type Code = (flow: current.Flow<typeof signals>) => current.Step<unknown>

const keys: string[] = []
const held = Promise.withResolvers<void>()
const cents = defineEffect({
  name: 'cents',
  input: z.unknown(),
  output: z.int().transform((euros) => euros * 100),
  async run(input, { idempotencyKey }) {
    if (input === 'hold') keys.push(idempotencyKey)
    if (input === 'hold' && keys.length === 1) await held.promise
    if (input === 'crash') throw new Error('crashed')
    return 2
  },
  retry: { backoffMs: 1, maxBackoffMs: 1 },
})

function codeOf({ defineWorkflow, defineLimiter }: typeof current): DurableActor[] {
  const gate = defineLimiter({ kind: 'gate', concurrency: 2 })
  const note = (flow: current.Flow, text: string) => flow.request(text, diary, flow.key).note(text)
  const programs: Record<string, Code> = {
    *catching(flow) {
      yield* errorOf(flow.signal('go'))
      yield* flow.sleep(10)
      yield* note(flow, 'compensated')
      throw new ApplicationError('cancelled')
    },
    *cancelled(flow) {
      yield* errorOf(flow.child('child', job, 'child', 'slow'))
      yield* note(flow, 'after the child')
      return yield* flow.signal('go')
    },
    slow(flow) {
      flow.onFailure(flow.sleep(3000))
      return flow.sleep(DAY)
    },
    *values(flow) {
      const failure = yield* errorOf(flow.run('crash', cents, 'crash'))
      const price = yield* flow.run('price', cents, { order: { text: 'x'.repeat(200) } })
      yield* flow.signal('go')
      return [failure, price, yield* flow.signal('other')]
    },
    inFlight: (flow) => flow.run('price', cents, 'hold'),
    nested: (flow) =>
      flow.limit('a', gate, 'x', function* () {
        yield* flow.signal('go')
        return yield* flow.limit('b', gate, 'x', flow.child('shared', job, 'values', 'values'))
      }),
  }
  const job: current.Workflow = defineWorkflow({
    kind: 'job',
    input: z.string(),
    signals,
    effects: [cents],
    *run(name, flow) {
      return yield* (programs[name] as Code)(flow)
    },
  })
  return [job, gate, diary]
}

describe('a run of Plasma 0.3.0', { skip: unlessInHistory(RELEASE) }, () => {
  let actors: DurableActor[] = []
  const world = new DurableWorld({ nodes: 1, actors: () => actors })
  const call = (key: string, handler: string, input?: unknown) =>
    world.call(`job/${key}`, handler, input)
  const statusOf = (key: string) => call(key, 'status') as Promise<current.RunStatus>
  const notesOf = async (key: string) => Object(await world.state(`diary/${key}`)).notes

  before(async () => {
    const { program } = await buildRelease(RELEASE)
    actors = codeOf(await import(join(dirname(program), '../src/workflows/index.ts')))
    await world.restartAll()
    await call('values', 'other', 'early')
    for (const name of ['catching', 'cancelled', 'values', 'inFlight', 'nested'])
      await call(name, 'start', name)
    await world.cluster.world.advance(1000)
    await call('cancelled', 'cancel')
    await world.cluster.world.advance(100)
    assert.equal((await world.snapshot('job/values'))?.stateVersion, 1)
    actors = codeOf(current)
    await world.restartAll()
    await call('catching', 'cancel')
    await call('nested', 'go')
    await world.cluster.world.advance(1000)
    for (const name of ['cancelled', 'values']) await call(name, 'go', 'went')
    await world.cluster.world.advance(15_000)
  })

  it('compensates in a catch', async () => {
    assert.deepEqual(
      [(await statusOf('catching')).status, await notesOf('catching')],
      ['failed', ['compensated']],
    )
  })

  it('goes on after the child that it has cancelled', async () => {
    assert.deepEqual(
      [(await statusOf('cancelled')).value, await notesOf('cancelled')],
      ['went', ['after the child']],
    )
  })

  it('keeps its failures, its transformed values and its early signals', async () => {
    const { value, unread } = await statusOf('values')
    assert.deepEqual([value, unread], [['crash threw undetermined', 200, 'early'], undefined])
    assert.equal(await call('values', 'start', 'values'), false)
  })

  it('gets the output of an effect that was in flight, with one key', async () => {
    assert.deepEqual(
      [(await statusOf('inFlight')).value, keys.length, new Set(keys).size],
      [200, 2, 1],
    )
  })

  it('may take a limiter twice, and share a child', async () => {
    assert.deepEqual((await statusOf('nested')).value, (await statusOf('values')).value)
  })
})
