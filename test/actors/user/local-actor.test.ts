/** Users' node-local actors, called with JSON as from outside a node. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  type ActorDefinition,
  type ActorOptions,
  type Context,
  defineActor,
  field,
  message,
  request,
} from '../../../src/actors/index.ts'
import { defineLocalActors } from '../../../src/actors/user/local-actor.ts'
import { LocalActorRouter } from '../../../src/api/local-actors/router.ts'
import { bytes, N1, N2, programOf, put, textOf } from '../../runtime/support/actors.ts'
import { InlineWorld } from '../../support/inline-world.ts'
import { MemoryStore } from '../../support/memory-store.ts'

const protocol = {
  add: request({ by: field.int }, { reply: field.int, error: field.oneOf('negative') }),
  run: request({}, { reply: field.text(100) }),
}

/** Counts in memory. `run` replies with what `script` passes to `reply`. */
const counter = (
  script: (context: Context, reply: (text: string) => void) => void = () => {},
  options: Partial<ActorOptions<typeof protocol>> = {},
) =>
  defineActor({
    kind: 'counter',
    protocol,
    create(context) {
      let count = 0
      return {
        handlers: {
          add({ by }, caller) {
            if (by < 0) return caller.reject('negative')
            count += by
            caller.reply(count)
          },
          run: (_, caller) => script(context, (text) => caller.reply(text)),
        },
      }
    },
    ...options,
  })

/** Starts n1 and n2, and returns a function that calls an actor through n1. */
function start(actors: readonly ActorDefinition[], onN2 = actors) {
  const world = new InlineWorld()
  const node = world.add(N1, 2, new MemoryStore(), programOf(defineLocalActors(actors)), {
    userThreads: 2,
  })
  world.add(N2, 1, new MemoryStore(), programOf(defineLocalActors(onN2)), { userThreads: 1 })
  const router = new LocalActorRouter(node.external(0), { node: N1, timeoutMs: 100, actors })
  const send = (key: string, handler: string, input = '', at = N1): string[] => {
    const results: string[] = []
    const actor = { kind: actors[0]?.kind ?? '', key }
    router.call({ node: at, actor, handler, input }, (outcome) => {
      if (!outcome.ok) results.push(`${outcome.problem.code}: ${outcome.problem.text}`)
      else if (outcome.value.type === 'returned') results.push(outcome.value.reply)
      else results.push(`${outcome.value.name}: ${outcome.value.message}`)
    })
    return results
  }
  const call = async (...args: Parameters<typeof send>): Promise<string> => {
    const results = send(...args)
    await world.advance(1)
    return results.join()
  }
  return { world, send, call }
}

const ONE = '{"by":1}'

test('an instance starts for each key on each node, and keeps its memory', async () => {
  const { call } = start([counter()])
  const results = [
    await call('a', 'add', ONE),
    await call('a', 'add', ONE),
    await call('b', 'add', ONE),
  ]
  assert.deepEqual([...results, await call('a', 'add', ONE, N2)], ['1', '2', '1', '1'])
  assert.equal(await call('a', 'add', '{"by":-1}'), 'Rejected: "negative"')
})

test('with keys, only those instances exist', async () => {
  const { call } = start([counter(undefined, { keys: ['a'] })])
  assert.equal(await call('a', 'add', ONE), '1')
  assert.match(await call('b', 'add', ONE), /^not-found: counter has no key b; it has: a$/)
})

test('instances are bounded, and only an idle one is stopped', async () => {
  const { world, call } = start([counter(undefined, { onDemand: { maxInstances: 2, idleMs: 50 } })])
  for (const key of ['busy', 'idle']) await call(key, 'add', ONE, N2)
  assert.match(await call('third', 'add', ONE, N2), /^overloaded/)
  for (let i = 2; i < 8; i++) {
    await world.advance(30)
    assert.equal(await call('busy', 'add', ONE, N2), String(i))
  }
  assert.equal(await call('third', 'add', ONE, N2), '1')
})

test('a throw fails only that call, however often it happens', async () => {
  const { world, send } = start([counter(() => assert.fail(new RangeError('no')))])
  const calls = Array.from({ length: 30 }, () => [send('a', 'run'), send('a', 'add', ONE)])
  await world.advance(1)
  for (const results of calls) assert.deepEqual(results, [['RangeError: no'], ['1']])
})

test('a throw in create fails the waiting calls', async () => {
  const { call } = start([counter(undefined, { create: () => assert.fail(new Error('early')) })])
  assert.deepEqual(
    [await call('a', 'run'), await call('a', 'run')],
    ['Error: early', 'Error: early'],
  )
})

test('misuse of the context fails the call, and not the shard', async () => {
  const self = counter().ref(N2, 'a')
  const cases: [RegExp, Parameters<typeof counter>[0]][] = [
    [/the reply must be text/, (_, reply) => reply((() => {}) as never)],
    [
      /by of add must be an integer/,
      (c) => c.ask(self, { kind: 'add', by: 0.5 }, { timeoutMs: 1 }, () => {}),
    ],
    [/timeoutMs/, (c) => c.ask(self, { kind: 'run' }, { timeoutMs: Number.NaN }, () => {})],
    [/counter has no message add/, (c) => c.send(self, { kind: 'add', by: 1 } as never)],
    [/raft-group is not/, (c) => c.send({ ...self, kind: 'raft-group' }, { kind: 'x' } as never)],
    [/key of the address/, (c) => c.send({ ...self, key: 'k'.repeat(257) }, {} as never)],
    [/Uint8Array/, (c) => c.write([{ type: 'put', key: bytes('k'), value: 'v' as never }])],
    [/larger than/, (c) => c.write([put('k', 'v'.repeat(2 ** 20))])],
    [/only for built-in/, (c) => c.fatal('stop')],
    [/only itself/, (c) => c.stop(counter(), 'other')],
    [/must not be async/, async () => {}],
  ]
  for (const [pattern, script] of cases) {
    const { call } = start([counter(script)])
    assert.match(await call('a', 'run'), pattern)
    assert.equal(await call('a', 'add', ONE), '1')
  }
})

test('each instance sees only its own rows', async () => {
  const all = { from: bytes(''), to: bytes('') }
  const { call } = start([
    counter((context, reply) => {
      const before = textOf(context.read(bytes('k')))
      context.write([put('k', `of ${context.self.key.length}`)])
      context.scan(all, { rows: 9, bytes: 999 }, ({ rows }) =>
        reply(`${before}; ${rows.map((row) => row.map(textOf))}`),
      )
    }),
  ])
  assert.equal(await call('a\0', 'run'), '"undefined; k,of 2"')
  assert.equal(await call('a', 'run'), '"undefined; k,of 1"')
  assert.equal(await call('a', 'run'), '"of 1; k,of 1"')
})

test('JSON input is checked against the protocol, and converted both ways', async () => {
  const value = field.struct({
    id: field.id,
    data: field.bytes(4),
    tags: field.list(field.oneOf('x', 'y'), 2),
    note: field.optional(field.text(3)),
    shape: field.union('type', { line: field.struct({ ends: field.pair(field.int, field.bool) }) }),
  })
  const echo = defineActor({
    kind: 'echo',
    protocol: { echo: request({ value }, { reply: value }), drop: message({}) },
    create: () => ({ handlers: { echo: ({ value }, caller) => caller.reply(value), drop() {} } }),
  })
  const { call } = start([echo])
  const shape = { type: 'line', ends: [1, true] }
  const valid = { id: '18446744073709551615', data: 'AAE=', tags: ['y'], shape }
  const echoed = (change: object): Promise<string> =>
    call('a', 'echo', JSON.stringify({ value: { ...valid, ...change } }))
  assert.deepEqual(JSON.parse(await echoed({})), valid)
  assert.match(
    await echoed({ tags: ['x', 'z'] }),
    /^invalid: .* value\.tags\.1 must be one of x, y$/,
  )
  assert.match(await echoed({ data: '!' }), /value\.data must be base64/)
  assert.match(await echoed({ data: 'AAAAA' }), /value\.data must be base64/)
  assert.match(await echoed({ note: '\ud800' }), /value\.note must be valid Unicode/)
  assert.match(await call('a', 'drop', '{"a":1,"a":2}'), /^invalid: .* input\.a appears twice$/)
  assert.match(await echoed({ id: 1.5 }), /value\.id must be a 64-bit id/)
  assert.match(await echoed({ shape: { type: 'dot' } }), /value\.shape\.type must be one of line/)
  assert.match(await echoed({ extra: 1 }), /value\.extra must be absent/)
  assert.match(await call('a', 'echo', '{'), /^invalid: .* it is not JSON$/)
  assert.match(await call('a', 'toString'), /^not-found: echo has no message toString/)
  assert.equal(await call('a', 'drop'), '')
})

test('a node with other actor files fails the request instead of rejecting the batch', async () => {
  const other = (add: object) => counter(undefined, { protocol: { add } as never })
  const cases: [ActorDefinition[], string, RegExp][] = [
    [[], 'add', /^unavailable/],
    [[other(protocol.add)], 'run', /^MalformedMessage: .*run must be a request of counter/],
    [[other(request({ by: field.bool }, { reply: field.int }))], 'add', /add\.by must be true/],
  ]
  for (const [onN2, handler, pattern] of cases) {
    const input = handler === 'add' ? ONE : ''
    assert.match(await start([counter()], onN2).call('a', handler, input, N2), pattern)
  }
  const expectsText = other(request({ by: field.int }, { reply: field.text(9) }))
  assert.match(
    await start([expectsText], [counter()]).call('a', 'add', ONE, N2),
    /add must be text/,
  )
})
