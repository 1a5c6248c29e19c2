/** Crashes, restarts, and starting and stopping actors. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RestartWindow } from '../../src/runtime/cell.ts'
import { type AskResult, askAsync } from '../../src/runtime/index.ts'
import {
  add,
  bytes,
  consensus,
  counter,
  defineCounter,
  N1,
  normal,
  put,
  query,
  recorder,
  refOf,
  type Script,
  scripted,
  singleNode,
  system,
  textOf,
} from './support/actors.ts'
import { SlowStore } from './support/slow-store.ts'

const summary = (result: AskResult<unknown, unknown>) => (result.ok ? result.value : result.reason)

/** Uses every kind of effect, and then throws if the message is `bad`. */
function busy(seen: string[]): Script {
  return (text, { context, caller }) => {
    seen.push(text)
    if (text === 'start') return
    context.write([put('synced', text)])
    context.writeLazily([put('lazy', text)])
    context.send(refOf('watcher'), normal(`sent ${text}`))
    context.createTimer(() => seen.push('timer')).start(5)
    context.ask(refOf('watcher'), query(`asked ${text}`), { timeoutMs: 100 }, () => {})
    caller?.reply('done')
    if (text === 'bad') throw new Error('bad')
  }
}

test('a throw discards the effects of that input and of no earlier one', async () => {
  const watched: string[] = []
  const { world, node, store, external } = singleNode([
    recorder('watcher', watched),
    scripted('busy', busy([])),
  ])
  await world.settled()
  const results = ['good', 'bad'].map((text) =>
    askAsync(external, refOf('busy'), query(text), 1000),
  )
  await world.settled()
  assert.equal(textOf(store.get(bytes('synced'))), 'good')
  assert.deepEqual(watched, ['start', 'sent good', 'asked good'])
  assert.deepEqual((await Promise.all(results)).map(summary), ['done', 'failed'])
  assert.equal(node.shard(0).inspect().deadLetters.counts.threw, 1)
})

test('an injected fault throws after the input has run', async () => {
  const { world, node, external } = singleNode([defineCounter()])
  await world.settled()
  assert.equal(node.shard(0).throwNext('counter', 'missing'), false)
  assert.equal(node.shard(0).throwNext('counter', 'a'), true)
  const totals: unknown[] = []
  for (const amount of [5, 1]) {
    external.ask(counter.ref(N1, 'a'), add(amount), 1000, (result) => totals.push(summary(result)))
    await world.advance(20)
  }
  assert.deepEqual(totals, ['failed', 1])
})

test('a throw in create or in a continuation restarts the actor too', async () => {
  let starts = 0
  const actor = scripted('actor', (_, { context }) => {
    if (++starts === 1) throw new Error('in create')
    if (starts === 2) context.createTimer(() => assert.fail('in a timer')).start(1)
  })
  const { world, node } = singleNode([actor])
  await world.advance(100)
  assert.equal(starts, 3)
  assert.equal(node.shard(0).inspect().actors[0]?.failure, 'in a timer')
})

test('an escalated error stops the node', async () => {
  const actor = scripted('actor', (text) => assert.equal(text, 'start', 'corrupt'), {
    escalate: (_, key) => `actor ${key} is corrupt`,
  })
  const { world, node, external } = singleNode([actor])
  external.send(refOf('actor'), normal('bad'))
  await world.settled()
  assert.equal(node.fatalReason, 'actor a is corrupt')
})

test('an actor restarts after its delay, and then handles the queued messages', async () => {
  const seen: string[] = []
  const { world, external } = singleNode([recorder('watcher', []), scripted('busy', busy(seen))])
  await world.settled()
  external.send(refOf('busy'), system('bad'))
  external.send(refOf('busy'), system('queued'))
  await world.advance(9)
  assert.deepEqual(seen, ['start', 'bad'])
  await world.advance(1)
  assert.deepEqual(seen, ['start', 'bad', 'start', 'queued'])
})

test('an actor restarts only after all its writes, including lazy writes, are durable', () => {
  const seen: string[] = []
  const store = new SlowStore()
  const writer = scripted('writer', (text, { context }) => {
    seen.push(text)
    if (text === 'synced') context.write([put('k', '1')])
    if (text === 'lazy') context.writeLazily([put('l', '1')])
    if (text === 'bad') throw new Error('bad')
  })
  const { world, node, external } = singleNode([writer], {}, store)
  for (const [index, write] of ['lazy', 'synced'].entries()) {
    world.settle()
    seen.length = 0
    for (const text of [write, 'bad']) external.send(refOf('writer'), normal(text))
    world.settle()
    world.clock.advanceTo(world.clock.monotonicMs() + 1000)
    node.wakeDue()
    world.settle()
    assert.equal(store.commits.length, index + 1, 'the write was flushed')
    assert.deepEqual(seen, [write, 'bad'])
    store.completePending()
    world.settle()
    assert.deepEqual(seen, [write, 'bad', 'start'])
  }
})

test('dependents restart with an actor, in start order, and lose its messages', async () => {
  const seen: string[] = []
  const script: Script = (text, { context }) => {
    seen.push(`${context.self.kind} ${text}`)
    if (context.self.kind !== 'leader' || text === 'start') return
    context.send(refOf('hub'), normal('stale'))
    context.send(context.self, consensus('bad'))
    if (text === 'bad') throw new Error('bad')
  }
  const leader = scripted('leader', script)
  const hub = scripted('hub', script, { restartWith: leader })
  const { world, node, external } = singleNode([hub, leader, scripted('bystander', script)])
  await world.settled()
  seen.length = 0
  external.send(refOf('leader'), normal('go'))
  external.send(refOf('hub'), normal('external'))
  await world.settled()
  assert.deepEqual(seen, ['leader go', 'leader bad'])
  await world.advance(10)
  assert.deepEqual(seen.slice(2), ['hub start', 'hub external', 'leader start'])
  assert.equal(node.shard(0).inspect().deadLetters.counts['stale-generation'], 1)
})

test('the restart delay doubles up to its maximum', () => {
  const window = new RestartWindow({ delayMs: 10, maxDelayMs: 50, intensity: 5, periodMs: 1000 })
  assert.deepEqual(
    [0, 1, 2, 3, 4].map((nowMs) => window.next(nowMs)),
    [10, 20, 40, 50, 50],
  )
})

test('only crashes within one period count towards the restart intensity', () => {
  const policy = { delayMs: 10, maxDelayMs: 50, intensity: 2, periodMs: 1000 }
  const delays = (times: number[]) => {
    const window = new RestartWindow(policy)
    return times.map((nowMs) => window.next(nowMs))
  }
  assert.deepEqual(delays([0, 500, 999]), [10, 20, 'failed'])
  assert.deepEqual(delays([0, 500, 1000, 1501]), [10, 20, 20, 20])
})

test('an actor that keeps crashing stays down, and requests to it fail', async () => {
  const actor = scripted('actor', (text) => {
    if (text !== 'start') throw new Error('always')
  })
  const { world, node, external } = singleNode([actor])
  await world.settled()
  const results = [...'123456'].map((text) =>
    askAsync(external, refOf('actor'), query(text), 60_000),
  )
  await world.advance(1000)
  const [info] = node.shard(0).inspect().actors
  assert.equal(info?.state, 'failed')
  assert.equal(info?.failure, 'always')
  assert.deepEqual((await Promise.all(results)).map(summary), new Array(6).fill('failed'))
  assert.deepEqual(node.events.at(-1), {
    type: 'failed',
    address: refOf('actor'),
    generation: info?.generation,
    reason: 'always',
  })
})

test('generations count up, from a new base in each run of the shard', async () => {
  const generations: number[] = []
  const actor = scripted('actor', (text, { context }) => {
    if (text === 'bad') throw new Error('bad')
    generations.push(context.generation)
  })
  const { world, node, external } = singleNode([actor])
  external.send(refOf('actor'), normal('bad'))
  await world.advance(100)
  node.crashShard(0)
  await world.settled()
  const [first = 0, second = 0, third = 0] = generations
  assert.equal(second, first + 1)
  assert.ok(Math.abs(third - first) >= 2 ** 20)
  assert.ok(generations.every(Number.isSafeInteger))
})

test("no continuation of a crashed generation runs, and other actors' still do", async () => {
  const seen: string[] = []
  const store = new SlowStore()
  const script: Script = (text, { context }) => {
    if (text === 'bad') throw new Error('bad')
    if (text === 'start') return
    const record = (name: string) => () => void seen.push(`${context.self.kind} ${name}`)
    context.createTimer(record('timer')).start(5)
    context.fetch([bytes('k')], record('fetch'))
    context.createTask('normal', record('task')).schedule()
    context.ask(refOf('slow'), query(''), { timeoutMs: 1000 }, record('reply'))
  }
  const slow = scripted('slow', (_, { context, caller }) => {
    context.createTimer(() => caller?.reply('')).start(50)
  })
  const actors = [scripted('crashing', script), scripted('healthy', script), slow]
  const { world, node, external } = singleNode(actors, {}, store)
  for (const text of ['work', 'bad']) external.send(refOf('crashing'), normal(text))
  external.send(refOf('healthy'), normal('work'))
  await world.advance(20)
  store.completePending()
  await world.advance(200)
  assert.deepEqual(seen, ['healthy task', 'healthy timer', 'healthy fetch', 'healthy reply'])
  assert.equal(node.shard(0).inspect().deadLetters.counts['stale-reply'], 1)
  assert.equal(node.shard(0).inspect().pendingRequests, 0)
})

test('actors start in program order and stop in reverse', async () => {
  const started: string[] = []
  const { world, node } = singleNode(
    ['c', 'a', 'b'].map((kind) => scripted(kind, () => void started.push(kind))),
  )
  await world.settled()
  await node.stop()
  assert.deepEqual(started, ['c', 'a', 'b'])
  assert.deepEqual(
    node.events.map(({ type, address }) => `${type} ${address.kind}`),
    ['started c', 'started a', 'started b', 'stopped b', 'stopped a', 'stopped c'],
  )
})

test('a graceful stop handles queued messages and flushes lazy writes', async () => {
  const writer = scripted('writer', (text, { context }) => context.writeLazily([put('k', text)]))
  const { world, node, store, external } = singleNode([writer])
  await world.settled()
  for (const text of ['1', '2', '3']) external.send(refOf('writer'), normal(text))
  const stopped = node.stop()
  external.send(refOf('writer'), normal('too late'))
  const result = await askAsync(external, refOf('writer'), query('too late'), 1000)
  await stopped
  assert.equal(textOf(store.get(bytes('k'))), '3')
  assert.deepEqual(result, { ok: false, reason: 'unreachable' })
  assert.ok(node.ended)
})

test('a graceful stop sends the buffered messages before it ends', () => {
  const store = new SlowStore()
  const { world, node, external } = singleNode([defineCounter()], {}, store)
  world.settle()
  const replies: boolean[] = []
  external.ask(counter.ref(N1, 'a'), add(1), 1000, (result) => replies.push(result.ok))
  let drained = false
  node.shard(0).drain(() => {
    drained = true
  })
  world.settle()
  assert.equal(drained, false)
  store.completePending()
  world.settle()
  assert.ok(drained)
  assert.deepEqual(replies, [true])
})

test('an actor started while stopping restarts once its writes are durable', async () => {
  const seen: (string | undefined)[] = []
  const script: Script = (text, { context }) => {
    if (text === 'start') seen.push(textOf(context.read(bytes('k'))))
    else context.writeLazily([put('k', text)])
  }
  const child = scripted('child', script, { keys: [] })
  const parent = scripted('parent', (text, { context }) => {
    if (text === 'restart') {
      context.send(refOf('child'), normal('last'))
      context.stop(child, 'a')
    }
    context.start(child, 'a')
  })
  const { world, external } = singleNode([parent, child])
  await world.settled()
  external.send(refOf('parent'), normal('restart'))
  await world.advance(100)
  assert.deepEqual(seen, [undefined, 'last'])
})

test('actors start and stop others; a stopping actor handles its queued messages', async () => {
  const seen: string[] = []
  const child = scripted('child', (text) => void seen.push(text), { keys: [] })
  const parent = scripted('parent', (text, { context }) => {
    if (text === 'spawn') context.start(child, 'a')
    if (text !== 'stop') return
    context.send(refOf('child'), normal('last'))
    context.stop(child, 'a')
    context.send(refOf('child'), normal('too late'))
  })
  const { world, node, external } = singleNode([parent, child])
  for (const text of ['spawn', 'spawn', 'stop', 'spawn']) {
    external.send(refOf('parent'), normal(text))
    await world.settled()
  }
  assert.deepEqual(seen, ['start', 'last', 'start'])
  assert.equal(node.shard(0).inspect().deadLetters.counts.stopped, 1)
})

test("inspect shows each actor's counters and queue depth as plain data", async () => {
  const { world, node, external } = singleNode([defineCounter(['a', 'b'])])
  await world.settled()
  for (let i = 0; i < 5; i++) external.ask(counter.ref(N1, 'b'), add(2), 1000, () => {})
  external.ask(counter.ref(N1, 'a'), add(1), 1000, () => {})
  const depths = node
    .shard(0)
    .inspect()
    .actors.map(({ depth }) => depth)
  assert.deepEqual(depths, [1, 5])
  await world.settled()
  const info = node.shard(0).inspect()
  assert.deepEqual(
    { ...info.actors[1], generation: 0 },
    {
      kind: 'counter',
      key: 'b',
      state: 'running',
      generation: 0,
      restarts: 0,
      failure: '',
      inputs: 6,
      busyUs: 0,
      longestUs: 0,
      depth: 0,
      maxDepth: 5,
      detail: { total: 10 },
    },
  )
  assert.deepEqual(structuredClone(info), info)
  assert.ok(info.batch > 0)
})
