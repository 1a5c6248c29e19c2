/** Effects in workers, and saved values, over real regions. The test plays the workers. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SYSTEM } from '../../../src/actors/chainfire/system/names.ts'
import type { NodeName } from '../../../src/base/ids.ts'
import { BUSY, RegionClient } from '../../../src/durable/actors/host/region-client.ts'
import {
  declareEffect,
  defineDurableActor,
  defineEffect,
  type Effect,
  type EffectContext,
  handler,
  z,
} from '../../../src/durable/actors/index.ts'
import { matcherActor } from '../../../src/durable/actors/matcher/protocol.ts'
import { MAX_SAVED_BYTES } from '../../../src/durable/core/limits.ts'
import { rowRecord } from '../../../src/durable/core/record.ts'
import type {
  Assignment,
  QueueStatus,
  ReportReply,
  RoutedReport,
} from '../../../src/durable/core/task-queues.ts'
import type { ActorSnapshot } from '../../../src/durable/core/types.ts'
import { defineWorkflow, type RunStatus } from '../../../src/durable/workflows/index.ts'
import { DurableWorld, unwrap } from '../support/durable-world.ts'

const LEASE_MS = 10_000

function setUp({ nodes = 1, timeoutMs = 60_000, attempts = 2 } = {}) {
  const options = {
    input: z.string(),
    output: z.string(),
    timeoutMs,
    retry: { attempts, backoffMs: 100 },
  }
  const resize = declareEffect({ name: 'resize', queue: 'images', chunk: z.int(), ...options })
  const running: EffectContext[] = []
  const here = defineEffect({
    name: 'here',
    ...options,
    run: (_, context) => new Promise<never>(() => running.push(context)),
  })
  const endless = declareEffect({
    name: 'endless',
    queue: 'images',
    input: z.void(),
    output: z.void(),
    retry: { backoffMs: 1, maxBackoffMs: 1 },
  })
  const flow = defineWorkflow({
    kind: 'flow',
    input: z.string().optional(),
    effects: [endless],
    run: function* (queue, flow) {
      yield* flow.run('step', endless, undefined, { queue })
    },
  })
  const defineAlbum = (effect: Effect<z.ZodString, z.ZodString, 'resize'>) => {
    const record = (state: { results: unknown[] }, { id: _, ...result }: { id: number }) =>
      void state.results.push(result)
    return defineDurableActor({
      kind: 'album',
      state: z.object({ results: z.array(z.unknown()).default([]) }),
      history: true,
      handlers: {
        start: handler(z.array(z.string()), (_, inputs, { run }) =>
          inputs.map((input) =>
            run(effect, input, { onResult: 'done', queue: input.split('@')[1] }),
          ),
        ),
        startHere: handler(z.string().optional(), (_, queue, { run }) =>
          run(here, '', { onResult: 'also', queue }),
        ),
        cancel: handler(z.int(), (_, id, { cancel }) => cancel(id)),
        delete: handler(z.void(), (_, __, { deleteSelf }) => deleteSelf()),
      },
      results: { done: { of: effect, run: record }, also: { of: here, run: record } },
    })
  }
  const code = { album: defineAlbum(resize) }
  const world = new DurableWorld({ nodes, actors: () => [code.album, flow] })
  world.routerKinds = [code.album, flow]
  const advance = (ms: number) => world.cluster.world.advance(ms)
  const poll = async ({
    queue = 'images',
    max = 1,
    worker = 'w',
    effects = ['resize'],
    node,
  }: Poll = {}) => {
    const request = { queue, worker, effects, max }
    const text = await world.request<string>(
      (router, done) => router.queues.poll(request, () => false, done),
      node,
    )
    return JSON.parse(unwrap(text)) as Assignment[]
  }
  const take = async (options?: Poll) =>
    (await poll(options))[0] ?? assert.fail('nothing was offered')
  /** Returns the problem, or `ok`. */
  const report = async (
    { id }: Pick<Assignment, 'id'>,
    type: RoutedReport['type'],
    body = '',
    more = {},
  ) => {
    const request = {
      queue: 'images',
      attempt: id,
      type,
      body,
      name: '',
      number: 0,
      hasEarlier: false,
      ...more,
    }
    const outcome = await world.request<ReportReply>((router, done) =>
      router.queues.report(request, done),
    )
    if (outcome.ok) return outcome.value.needsEarlier ? 'needs earlier' : 'ok'
    return `${outcome.problem.code}: ${outcome.problem.text}`
  }
  const results = async (key = 'a') => {
    await advance(100)
    return ((await world.state(`album/${key}`)) as { results: Record<string, unknown>[] }).results
  }
  const queues = async () => {
    await advance(300)
    return unwrap(
      await world.request<readonly QueueStatus[]>((router, done) => router.queues.list([], done)),
    )
  }
  const savedCount = async (actor = 'album/a') => {
    await advance(300)
    const { collections = [] } = ((await world.snapshot(actor)) ?? {}) as Partial<ActorSnapshot>
    return collections.find(({ name }) => name === '$saved')?.count ?? 0
  }
  const start = async (key: string, ...inputs: string[]) =>
    (await world.call(`album/${key}`, 'start', inputs)) as number[]
  const moveToNodes = () => (code.album = defineAlbum({ ...here, name: 'resize' }))
  const narrowInput = () => (code.album = defineAlbum({ ...resize, input: z.string().max(1) }))
  return {
    world,
    code,
    narrowInput,
    advance,
    poll,
    take,
    report,
    results,
    queues,
    savedCount,
    start,
    running,
    moveToNodes,
  }
}

interface Poll {
  readonly queue?: string
  readonly max?: number
  readonly worker?: string
  readonly effects?: string[]
  readonly node?: NodeName
}

const OVER = /^withdrawn: the attempt is over/

test('workers take the oldest work that they can run, and no more than they ask for', async () => {
  const { world, poll, report, results, start, advance } = setUp({ nodes: 3 })
  for (const key of 'zyxa') await start(key, `${key}1`, `${key}2`).then(() => advance(10))
  await world.splitAt('album/y')
  await advance(4000)
  assert.deepEqual(await poll({ effects: ['other'] }), [])
  assert.deepEqual(await poll({ queue: 'videos' }), [])
  const first = await poll({ max: 3, node: world.cluster.names[1] as NodeName })
  assert.deepEqual(first.map(({ input }) => input).sort(), ['y1', 'z1', 'z2'])
  const rest = [...(await poll({ max: 9 })), ...(await poll({ max: 9 }))]
  assert.deepEqual(rest.map(({ input }) => input).sort(), ['a1', 'a2', 'x1', 'x2', 'y2'])
  assert.equal(new Set([...first, ...rest].map(({ idempotencyKey }) => idempotencyKey)).size, 8)
  const own = rest.find(({ input }) => input === 'a2') ?? assert.fail()
  assert.equal(await report(own, 'complete', '"small"'), 'ok')
  assert.deepEqual(await results(), [{ ok: true, value: 'small' }])
  assert.match(await report(own, 'complete', '"again"'), OVER)
})

test('a lost attempt does not count, and its late reports change nothing', async () => {
  const { world, take, report, results, start, advance } = setUp({ attempts: 1 })
  await start('a', 'photo')
  const first = await take({ worker: 'dies' })
  assert.equal(await report(first, 'save', '1', { name: 'n' }), 'ok')
  await advance(LEASE_MS)
  const second = await take()
  assert.deepEqual(
    [second.attempt, second.idempotencyKey, second.saved],
    [2, first.idempotencyKey, [{ name: 'n', value: 1 }]],
  )
  assert.match(await report(first, 'renew'), OVER)
  assert.match(await report(first, 'save', '2', { name: 'n' }), OVER)
  assert.match(await report(first, 'publish', '[1]'), OVER)
  assert.match(await report(first, 'fail', '{"message":"late"}'), OVER)
  assert.match(await report(first, 'complete', '"late"'), OVER)
  assert.match(await report(second, 'complete', '"forged"', { queue: 'videos' }), OVER)
  assert.match(await report({ id: second.id.replace(/\d+$/, '1') }, 'complete', '"restored"'), OVER)
  assert.deepEqual(await results(), [])
  await report(second, 'complete', '"right"')
  assert.equal((await results())[0]?.value, 'right')
  assert.match(JSON.stringify(await world.history('album/a')), /lost with the worker dies/)
})

test('renewals keep an attempt through an outage, but not beyond its timeout', async () => {
  const { world, poll, take, report, results, start, advance } = setUp({
    timeoutMs: 50_000,
    attempts: 1,
  })
  await start('a', 'photo')
  const attempt = await take()
  assert.equal(attempt.renewMs, Math.ceil(LEASE_MS / 3))
  const [node = assert.fail()] = world.cluster.names
  world.cluster.crash(node)
  await advance(2 * LEASE_MS)
  world.cluster.start(node)
  await advance(3000)
  assert.deepEqual(await poll({ worker: 'idle' }), [])
  let renewals = 0
  while ((await report(attempt, 'renew')) === 'ok')
    await advance(LEASE_MS / 2).then(() => renewals++)
  assert.ok(renewals >= 4 && renewals <= 6, `${renewals}`)
  assert.match(JSON.stringify(await results()), /"reason":"timeout".*within 50000 ms/)
})

test('new hosts extend the lease of a dead worker only once', async () => {
  const { world, take, start, advance } = setUp({ timeoutMs: 600_000 })
  await start('a', 'photo')
  await take()
  for (let restarts = 0; restarts < 4; restarts++)
    await world.restartAll().then(() => advance(0.8 * LEASE_MS))
  await world.restartAll()
  await advance(3000)
  assert.equal((await take()).attempt, 2)
})

test('a renewal at the timeout ends an attempt, but the silence of a dead worker uses up none', async () => {
  const { take, report, results, start, advance } = setUp({ timeoutMs: 1000, attempts: 1 })
  await start('a', 'alone')
  assert.equal((await take()).renewMs, 1000)
  await advance(LEASE_MS)
  assert.deepEqual(await results(), [])
  assert.equal(await report(await take(), 'complete', '"done"'), 'ok')
  await start('b', 'first', 'second')
  const first = await take()
  await advance(1100)
  assert.match(await report(first, 'renew'), OVER)
  assert.match(JSON.stringify(await results('b')), /"reason":"timeout"/)
})

test('a failure is retried, and a refusal or an invalid output is not', async () => {
  const { poll, take, report, results, start } = setUp()
  await start('a', 'fails')
  const first = await take()
  await report(first, 'fail', '{"message":"once"}')
  assert.match(await report(first, 'renew'), OVER)
  await report(
    await take(),
    'fail',
    '{"message":"twice","causes":[{"name":"A","message":"a","stack":"at x"},{"name":"B","message":"b"}]}',
  )
  for (const [type, body, reply] of [
    ['fail', '{"message":"no","code":"refused","data":{"n":1}}', /^ok/],
    ['complete', '5', /^invalid: resize has returned, but .* expected string/],
    ['complete', 'NaN', /^invalid: .* is not JSON/],
    ['fail', '{"message":"too large","reason":"invalid-output"}', /^ok/],
  ] as const) {
    await start('a', 'ends')
    assert.match(await report(await take(), type, body), reply)
  }
  assert.deepEqual(await poll(), [])
  const errors = (await results()).map(({ error }) => Object(error))
  assert.deepEqual(
    errors.map(({ reason, code, isUndetermined }) => [code ?? reason, isUndetermined]),
    [['threw', true], ['refused', false], ...Array(3).fill(['invalid-output', true])],
  )
  assert.deepEqual(errors[0].causes, [
    { name: 'A', message: 'a', stack: 'at x' },
    { name: 'B', message: 'b' },
  ])
  assert.deepEqual(errors[1].data, { n: 1 })
})

test('a malformed report gets an error, and changes nothing', async () => {
  const { take, report, results, start, savedCount } = setUp()
  await start('a', 'photo')
  const attempt = await take()
  for (const [type, body, more, error] of [
    ['fail', '', {}, /must be like \{ "message"/],
    ['fail', '{"message":5}', {}, /must be like/],
    ['fail', '{"message":"x","code":"not a name"}', {}, /"code" must be a short name/],
    ['save', '1', {}, /name of a saved value must be/],
    ['save', '{', { name: 'n' }, /is not JSON/],
    ['save', '1', { name: 'n'.repeat(201) }, /the name has 201 bytes/],
    ['save', JSON.stringify('x'.repeat(1_000_000)), { name: 'n' }, /the limit is 1000000/],
    ['publish', '1', {}, /must be an array/],
    ['publish', '["text"]', {}, /chunk of resize is invalid/],
    ['publish', '[1]', { number: -1 }, /"number" must be/],
    ['renew', '', { attempt: 'album.zz.1.1.1' }, /attempt ID is invalid/],
    ['renew', '', { attempt: 'album.ff.1.1.1' }, /attempt ID is invalid/],
    ['renew', '', { queue: 'a b' }, /queue's name is/],
  ] as const)
    assert.match(await report(attempt, type, body, more), RegExp(`^invalid: .*${error.source}`))
  assert.deepEqual([await results(), await savedCount()], [[], 0])
  assert.equal(
    await report(attempt, 'publish', '[7]', { number: 3, hasEarlier: true }),
    'needs earlier',
  )
  assert.equal(await report(attempt, 'publish', '[7]', { number: 3 }), 'ok')
  assert.equal(await report(attempt, 'complete', '"fine"'), 'ok')
})

test('a chosen queue without a worker holds up no other', async () => {
  const { world, poll, take, start } = setUp()
  await start('a', 'one@gone', 'two@host.1', 'three', 'four@images')
  assert.equal((await take({ queue: 'host.1' })).input, 'two@host.1')
  assert.deepEqual(
    (await poll({ max: 9 })).map(({ input }) => input),
    ['three', 'four@images'],
  )
  const refusal = async (handler: string, input: unknown) =>
    JSON.stringify(await world.send(await world.newCall('album/a', handler, input)))
  assert.match(
    await refusal('start', ['x@a b']),
    /cannot choose that queue for resize: a queue's name/,
  )
  assert.match(await refusal('startHere', 'images'), /it runs on the nodes; use declareEffect/)
})

test('more chosen queues than a host keeps in memory all get their turn', async () => {
  const { poll, start } = setUp()
  for (let actor = 0; actor < 18; actor++)
    await start(`${actor}`, ...Array.from({ length: 60 }, (_, n) => `photo@q${60 * actor + n}`))
  for (const queue of ['q0', 'q1079', 'q1']) {
    let polls = 0
    while ((await poll({ queue })).length === 0) assert.ok(++polls < 4, queue)
  }
})

test('the list counts workers and effects, and forgets both', async () => {
  const { world, poll, take, report, queues, start, advance } = setUp()
  const [, second] = await start('a', 'one', 'two', 'three')
  const [only] = await start('b', 'four')
  await advance(2000)
  const [{ oldestWaitMs, ...status } = assert.fail()] = await queues()
  assert.deepEqual(status, {
    queue: 'images',
    workers: 0,
    backlog: 4,
    effects: ['resize'],
    unserved: ['resize'],
    listedWorkers: [],
  })
  assert.ok(oldestWaitMs > 2000 && oldestWaitMs < 4000)
  await world.call('album/a', 'cancel', second)
  await world.call('album/b', 'cancel', only)
  assert.equal((await queues())[0]?.backlog, 2)
  const [attempt] = [await take(), await take()]
  for (let renewals = 0; renewals < 4; renewals++)
    await advance(3000).then(() => report(attempt, 'renew'))
  assert.deepEqual(
    (await queues()).map(({ workers, unserved }) => [workers, unserved]),
    [[1, []]],
  )
  await poll({ max: 0 })
  assert.equal((await queues())[0]?.workers, 0)
  await report(attempt, 'complete', '""')
  await report(await take(), 'complete', '""')
  await advance(LEASE_MS + 1000)
  assert.deepEqual(await queues(), [])
})

test('a matcher that throws restarts, and learns of the waiting work again', async () => {
  const { world, poll, take, start, advance } = setUp()
  const node = world.cluster.node(world.cluster.names[0] as NodeName)
  await start('a', 'photo')
  await advance(2000)
  assert.ok(node.shard(1).throwNext(matcherActor.kind, SYSTEM))
  await advance(10_000)
  assert.ok(
    node.events.some(
      ({ type, address }) => type === 'restarting' && address.kind === matcherActor.kind,
    ),
  )
  assert.equal((await take()).input, 'photo')
  assert.deepEqual(await poll(), [])
})

test('100 idle workers cause no write', async (t) => {
  const { poll, queues, start, advance } = setUp()
  const pollAll = () => Promise.all(Array.from({ length: 100 }, (_, i) => poll({ worker: `${i}` })))
  await start('a')
  await advance(5000)
  const writes = t.mock.method(RegionClient.prototype, 'write')
  for (let rounds = 0; rounds < 3; rounds++) assert.deepEqual((await pollAll()).flat(), [])
  assert.deepEqual([(await queues())[0]?.workers, writes.mock.callCount()], [100, 0])
})

test('work that waits follows a deployment back to the nodes', async () => {
  const { world, start, running, moveToNodes, advance } = setUp()
  await start('a', 'one', 'two@chosen')
  moveToNodes()
  await world.restartAll()
  await advance(LEASE_MS)
  assert.equal(running.length, 2)
})

test('saved values keep their order, and go with the result or the actor', async () => {
  const { world, take, report, start, savedCount, advance } = setUp()
  const [, cancelled] = await start('a', 'one', 'two')
  const [first, second] = [await take(), await take()]
  await report(first, 'save', '2', { name: 'n', number: 2 })
  await report(first, 'save', '1', { name: 'n', number: 1 })
  await report(first, 'save', '', { name: '$deferred' })
  await report(second, 'save', '"other"', { name: 'n' })
  await report(first, 'fail', '{"message":"x"}')
  const retry = await take()
  assert.deepEqual(retry.saved, [{ name: '$deferred' }, { name: 'n', value: 2 }])
  await report(retry, 'save', '3', { name: 'n' })
  await world.call('album/a', 'cancel', cancelled)
  assert.equal(await savedCount(), 2)
  await world.call('album/a', 'delete')
  assert.equal(await report(retry, 'save', '4', { name: 'late' }), 'ok')
  await report(retry, 'complete', '""')
  await advance(3000)
  assert.doesNotMatch(await world.rowsOf('album/a'), /[qrt]/)
})

test('on a node, a save is committed when it resolves, and rejects once the attempt is over', async () => {
  const { world, running, savedCount, advance, results } = setUp({ timeoutMs: 5000 })
  await world.call('album/a', 'startHere')
  await advance(100)
  const [first = assert.fail()] = running
  assert.equal(await world.cluster.resolve(first.once('n', () => 7)), 7)
  await world.restartAll()
  await advance(LEASE_MS + 2000)
  const [, second = assert.fail()] = running
  assert.deepEqual([second.saved('n'), await second.once('n', assert.fail)], [7, 7])
  assert.equal(await savedCount(), 1)
  await advance(6000)
  assert.match(
    `${await world.cluster.resolve(second.save('n', 8).catch(String))}`,
    /the attempt is over/,
  )
  assert.equal(running[2]?.saved('n'), 7)
  await advance(6000)
  assert.deepEqual([(await results()).length, await savedCount()], [1, 0])
})

test('a save does not read the earlier values, and the limits hold through a restart', async (t) => {
  const { world, start, take, report } = setUp()
  await start('a', 'x')
  const attempt = await take()
  const save = (name: string, length: number) =>
    report(attempt, 'save', JSON.stringify('.'.repeat(length)), { name })
  const decode = t.mock.method(rowRecord, 'decode')
  for (let i = 0; i < 100; i++) assert.equal(await save(`${i}`, 10), 'ok')
  assert.equal(decode.mock.callCount(), 0)

  const large = Math.floor(0.4 * MAX_SAVED_BYTES)
  for (const name of ['a', 'a', 'a', 'b']) assert.equal(await save(name, large), 'ok')
  await world.restartAll()
  assert.match(await save('c', large), /the saved values would have/)
  assert.deepEqual([await save('a', 0), await save('c', large)], ['ok', 'ok'])
})

test('after a split, both parts hand out their backlogs before their rebuilds have ended', async (t) => {
  const { world, start, take } = setUp()
  for (const key of 'xa') await start(key, key)
  const { scan } = RegionClient.prototype
  // The left part's rebuild reads nothing, and the right part's stalls after its first page.
  t.mock.method(
    RegionClient.prototype,
    'scan',
    function (this: RegionClient, ...[range, done]: Parameters<typeof scan>) {
      if (range.from === '' || range.from === 'album/z') done({ ok: false, problem: BUSY })
      else if (range.from !== this.from) scan.call(this, range, done)
      else
        scan.call(this, range, (page) =>
          done(page.ok ? { ...page, value: { ...page.value, next: 'album/z' } } : page),
        )
    },
  )
  await world.splitAt('album/m')
  assert.deepEqual([(await take()).input, (await take()).input].sort(), ['a', 'x'])
})

test('a rebuild looks for the backlog beside a running attempt first, and then reads the rest', async (t) => {
  const { world, start, take, report, advance } = setUp()
  for (let i = 10; i < 70; i++) await start(`n${i}`)
  for (const key of ['x1', 'x2', 'n69']) await start(key, key)
  const running = await take()
  const { scan } = RegionClient.prototype
  // Each page of the right part's rebuild has two rows, and is read only when the test allows it.
  let pages = 0
  t.mock.method(
    RegionClient.prototype,
    'scan',
    function (this: RegionClient, ...[range, done]: Parameters<typeof scan>) {
      if (this.from === '' || range.to.includes('\0')) scan.call(this, range, done)
      else if (pages-- > 0) scan.call(this, { ...range, limit: 2 }, done)
      else done({ ok: false, problem: BUSY })
    },
  )
  await world.splitAt('album/m')
  assert.equal(await report(running, 'complete', '""'), 'ok')
  pages = 10
  await advance(1000)
  assert.equal((await take()).input, 'x2')
  pages = Infinity
  assert.equal((await take()).input, 'n69')
})

test('a result of once that cannot be saved ends the effect, instead of repeating the work', async () => {
  let runs = 0
  const effect = defineEffect({
    name: 'dated',
    input: z.void(),
    output: z.any(),
    run: (_, { once }) => once('d', () => new Date(++runs)),
  })
  const flow = defineWorkflow({
    kind: 'flow',
    input: z.void(),
    effects: [effect],
    *run(_, flow) {
      yield* flow.run('step', effect)
    },
  })
  const world = new DurableWorld({ nodes: 1, actors: [flow] })
  await world.call('flow/a', 'start')
  await world.cluster.world.advance(120_000)
  const { status, error } = (await world.call('flow/a', 'status')) as RunStatus
  assert.deepEqual([status, runs], ['parked', 1])
  assert.match(error?.message ?? '', /a value cannot be saved: .*Date/)
})

test('a run says that its queue has no worker, and keeps its saved values while it is parked', async () => {
  const { world, take, report, advance, savedCount } = setUp()
  const status = async () => {
    await advance(1500)
    return (await world.call('flow/a', 'status')) as RunStatus
  }
  const mine = { queue: 'mine', effects: ['endless'] }
  await world.call('flow/a', 'start', 'mine')
  assert.partialDeepStrictEqual((await status()).waits, [
    { target: 'endless', queue: 'mine', lacksWorker: true },
  ])
  for (let attempt = 1; attempt <= 8; attempt++) {
    const taken = await take(mine)
    if (attempt === 1) assert.equal((await status()).waits[0]?.lacksWorker, false)
    if (attempt === 1) await report(taken, 'save', '1', { ...mine, name: 'n' })
    await report(taken, 'fail', '{"message":"a bug"}', mine)
  }
  assert.equal((await status()).status, 'parked')
  await world.call('flow/a', 'resume')
  const resumed = await take(mine)
  assert.deepEqual([resumed.attempt, resumed.saved], [9, [{ name: 'n', value: 1 }]])
  await report(resumed, 'fail', '{"message":"a bug"}', mine)
  assert.equal(await savedCount('flow/a'), 1)
  await report(await take(mine), 'fail', '{"message":"no","code":"refused"}', mine)
  assert.equal(await savedCount('flow/a'), 0)
})

test('when the quota is full, a worker can renew its lease, and cannot save', async () => {
  const { world, take, report, start, savedCount } = setUp()
  await start('a', 'photo')
  const attempt = await take()
  await world.setQuota(1)
  assert.equal(await report(attempt, 'renew'), 'ok')
  assert.match(await report(attempt, 'save', '1', { name: 'page' }), /^no-space/)
  await world.setQuota(0)
  assert.equal(await savedCount(), 0)
})

test('an effect that is replayed after its code was missing goes on with its saved values', async () => {
  const { world, code, take, report, start, advance } = setUp()
  const [id] = await start('a', 'one')
  const first = await take()
  await report(first, 'save', '"old"', { name: 'n', number: 5 })
  await report(first, 'fail', '{"message":"x"}')
  const { album } = code
  code.album = {
    ...album,
    handlers: { ...album.handlers, done: album.handlers.delete },
  } as typeof album
  await world.restartAll()
  await advance(90_000)
  code.album = album
  await world.restartAll()
  assert.equal(await world.call('album/a', '$replay', id), true)
  const { attempt, saved } = await take()
  assert.deepEqual([attempt, saved], [2, [{ name: 'n', value: 'old' }]])
})

test("the history has the duration of a worker's attempt", async () => {
  const { world, take, report, start, advance } = setUp()
  await start('a', 'one')
  const attempt = await take()
  await advance(2000)
  await report(attempt, 'complete', '""')
  const entry = (await world.history('album/a')).find(({ type }) => type === 'attempt')
  assert.equal(Math.floor(Number(entry?.durationMs) / 1000), 2)
})

test('lost attempts are handed out one at a time, before other work', async () => {
  const { poll, start, advance } = setUp()
  const next = async () => (await poll({ max: 10 })).map(({ input, lost }) => `${input} ${lost}`)
  await start('a', 'one', 'two')
  assert.equal((await next()).length, 2)
  await start('b', 'fresh')
  await advance(LEASE_MS + 1000)
  assert.deepEqual(
    [await next(), await next(), await next()],
    [['one 1'], ['two 1'], ['fresh undefined']],
  )
})

test('a run shows its lost attempts, is parked by the third, and gets one more from a resume', async () => {
  const { world, poll, take, advance } = setUp()
  const options = { effects: ['endless'] }
  const lose = async () => {
    await take(options)
    await advance(LEASE_MS + 1000)
    const { status, waits } = (await world.call('flow/a', 'status')) as RunStatus
    return status === 'running' ? waits[0]?.lostAttempts : status
  }
  await world.call('flow/a', 'start')
  assert.deepEqual([await lose(), await lose(), await lose()], [1, 2, 'parked'])
  const { error } = (await world.call('flow/a', 'status')) as RunStatus
  assert.equal(error?.causes?.[0]?.name, 'AttemptsLost')
  assert.deepEqual(await poll(options), [])
  await world.call('flow/a', 'resume')
  await lose()
  assert.deepEqual(await poll(options), [])
})

test('a run that has lost three workers goes on by itself, after ever longer pauses', async () => {
  const { world, poll, take, report, advance } = setUp()
  const options = { effects: ['endless'] }
  await world.call('flow/a', 'start')
  for (let losses = 0; losses < 3; losses++) {
    await take(options)
    await advance(LEASE_MS + 1000)
  }
  let losses = 0
  for (let minutes = 0; minutes < 30; minutes++) {
    await advance(60_000)
    losses += (await poll(options)).length
  }
  assert.ok(losses >= 2 && losses <= 5, `${losses} workers were lost in half an hour`)

  await advance(3_600_000)
  await report(await take(options), 'complete')
  assert.partialDeepStrictEqual(await world.call('flow/a', 'status'), { status: 'completed' })
})

/** Starts a run of `flow`, whose first attempt saves a value, and then loses three workers. */
async function parkWithSavedValue() {
  const fixture = setUp()
  const { world, report, advance } = fixture
  const take = () => fixture.take({ effects: ['endless'] })
  await world.call('flow/a', 'start')
  for (let losses = 0; losses < 3; losses++) {
    const attempt = await take()
    if (losses === 0) await report(attempt, 'save', '"old"', { name: 'part', number: 5 })
    await advance(LEASE_MS + 1000)
  }
  const retry = async (options: object) => {
    await world.call('flow/a', '$retry', options)
    await advance(100)
    return take()
  }
  return { ...fixture, take, retry }
}

test('a step that keeps its key in a retry keeps its saved values, until it succeeds', async () => {
  const { retry, take, report, advance, savedCount } = await parkWithSavedValue()
  const first = await retry({ from: 'step' })
  assert.deepEqual([first.attempt, first.saved], [1, [{ name: 'part', value: 'old' }]])

  // The old value has the same attempt number, and a higher number within that attempt.
  await report(first, 'save', '"new"', { name: 'part', number: 1 })
  await advance(LEASE_MS + 1000)
  const second = await take()
  assert.deepEqual(second.saved, [{ name: 'part', value: 'new' }])

  await report(second, 'complete')
  assert.equal(await savedCount('flow/a'), 0)
  assert.deepEqual((await retry({ from: 'step' })).saved, [])
})

test('a step that was cancelled finds its saved values when the run is retried', async () => {
  const { world, retry, advance } = await parkWithSavedValue()
  for (const round of [1, 2]) {
    await world.call('flow/a', 'cancel', {})
    await advance(1000)
    const { saved } = await retry({})
    assert.deepEqual(saved, [{ name: 'part', value: 'old' }], `in retry ${round}`)
  }
})

test('a step that gets a new key in a retry starts without saved values', async () => {
  const { retry } = await parkWithSavedValue()
  assert.deepEqual((await retry({ from: 'step', undone: ['step'] })).saved, [])
})

test("a new run with the same key deletes the values that the old run's steps have kept", async () => {
  const { world, advance, savedCount } = await parkWithSavedValue()
  await world.call('flow/a', 'cancel', {})
  await advance(1000)
  assert.equal(await savedCount('flow/a'), 1)
  await world.call('flow/a', 'startWith', { reuse: 'always' })
  assert.equal(await savedCount('flow/a'), 0)
})

test('a suspect that waits to be alone neither times out nor counts as lost', async () => {
  const { take, report, start, advance } = setUp({ timeoutMs: 1000, attempts: 1 })
  await start('a', 'suspect')
  await take()
  await advance(LEASE_MS)
  await report(await take(), 'renew', '"waiting"')
  await advance(LEASE_MS + 1000)
  const third = await take()
  assert.equal(third.lost, 1)
  await report(third, 'renew', '"waiting"')
  await advance(3000)
  assert.equal(await report(third, 'renew'), 'ok')
  await advance(1100)
  assert.match(await report(third, 'renew'), OVER)
})

test('an attempt that is given back does not count, and its old ID is void', async () => {
  const { take, report, start, results } = setUp({ attempts: 1 })
  await start('a', 'webp')
  let taken = await take()
  for (const reason of ['invalid-input', 'busy']) {
    const old = taken
    await report(old, 'fail', JSON.stringify({ reason, message: 'not now' }))
    taken = await take()
    assert.deepEqual([taken.attempt, taken.lost], [1, undefined])
    assert.match(await report(old, 'complete', '"stale"'), OVER)
  }
  assert.deepEqual(await results(), [])
})

test('an input that the deployed schema rejects too fails, instead of waiting for a newer worker', async () => {
  const { world, take, report, start, results, narrowInput } = setUp({ attempts: 1 })
  await start('a', 'webp')
  narrowInput()
  await world.restartAll()
  await report(await take(), 'fail', JSON.stringify({ reason: 'invalid-input', message: 'no' }))
  assert.partialDeepStrictEqual(await results(), [{ ok: false, error: { reason: 'threw' } }])
})

test('a worker gets no attempt whose lease could not be committed', async () => {
  const { world, poll, take, start } = setUp()
  await start('a', 'photo')
  await world.setQuota(1)
  assert.deepEqual(await poll(), [])
  await world.setQuota(0)
  assert.equal((await take()).attempt, 1)
})
