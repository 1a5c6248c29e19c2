/** Puts of long values: what they are is known at once, and their values to who asks. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import type { Bytes } from '../../src/base/bytes.ts'
import { CompressedPair, valueLength, withValue } from '../../src/core/kv/compressed-value.ts'
import type { Command, PutRequest } from '../../src/core/kv/types.ts'
import { commandIn, encodeCommand, entryData } from '../../src/wire/command.ts'
import {
  bundleOf,
  carried,
  commandsOf,
  isBundle,
  passenger,
} from '../../src/wire/command-bundle.ts'
import { CompressedPuts, isCompressedPuts } from '../../src/wire/compressed-puts.ts'
import { MalformedMessage } from '../../src/wire/schema.ts'
import { TestStore } from '../core/kv/store.ts'
import { bytes, put } from '../support/requests.ts'

const ORIGIN = { peer: 1, life: 2, sequence: 3 }
const carriedAll = (commands: readonly Command[]): Bytes => carried(commands.map(passenger))
const text = (length: number): string => randomBytes(length / 2).toString('hex')

/** What a command says, its value among it. */
function plain(command: Command | undefined): Omit<PutRequest, 'compressed'> {
  assert.ok(command?.op === 'put')
  const { key, value, lease, prevKv, ignoreValue, ignoreLease } = command.request
  return { key, value, lease, prevKv, ignoreValue, ignoreLease }
}

describe('puts of long values', () => {
  it('travel with their values compressed, and say the same in an entry', () => {
    const value = fc.nat({ max: 3000 }).map((length) => text(length + 1200))
    const flags = fc.record({ prevKv: fc.boolean(), ignoreLease: fc.boolean() })
    const lease = fc.constantFrom(0n, 7n, -(2n ** 63n), 2n ** 63n - 1n)
    const one = fc.tuple(fc.string(), value, flags, lease)
    fc.assert(
      fc.property(fc.array(one, { minLength: 2, maxLength: 12 }), (all) => {
        const commands = all.map(([key, value, flags, lease]) =>
          put(key, value, { ...flags, lease }),
        )
        const short = carriedAll(commands)
        assert.ok(isCompressedPuts(short) && isBundle(short))
        assert.ok(short.length < 0.7 * bundleOf(commands.map(encodeCommand)).length)
        const data = commandIn(entryData(ORIGIN, short))
        assert.deepEqual(commandsOf(data).map(plain), commands.map(plain))
      }),
      { numRuns: 50 },
    )
    const alone = carriedAll([put('k', text(5000))])
    assert.ok(isCompressedPuts(alone) && !isBundle(alone))
  })

  it('may be short beside shorter keys, and long if they are few', () => {
    for (const commands of [
      Array.from({ length: 100 }, () => put('k', text(256))),
      Array.from({ length: 4 }, () => put('k', text(65_536))),
      Array.from({ length: 4 }, () => put('k', 'v'.repeat(65_536))),
    ]) {
      const short = carriedAll(commands)
      assert.ok(isCompressedPuts(short))
      assert.deepEqual(commandsOf(short).map(plain), commands.map(plain))
    }
  })

  it('are left to others if they are short, random, or come with anything else', () => {
    const remove: Command = {
      op: 'delete-range',
      request: { key: bytes('k'), rangeEnd: bytes(''), prevKv: false },
    }
    const random = put('k', '', { value: new Uint8Array(randomBytes(5000)) })
    for (const commands of [
      Array.from({ length: 100 }, () => put('k', text(80))),
      Array.from({ length: 100 }, () => put(text(100), text(400))),
      [random],
      [put('k', text(5000)), remove],
      [put('k', text(5000)), put('k', '', { ignoreValue: true })],
      [put('k', text(150_000)), put('k', text(150_000))],
      Array.from({ length: 5 }, () => put('k', text(14_000))),
    ]) {
      const short = carriedAll(commands)
      assert.ok(!isCompressedPuts(short))
      assert.equal(commandsOf(commandIn(entryData(ORIGIN, short).slice())).length, commands.length)
    }
  })

  it('a pair with such a value has it for who asks, and another where one is given', () => {
    const [command] = commandsOf(carriedAll([put('k', 'v'.repeat(5000))]))
    assert.ok(command?.op === 'put' && command.request.compressed !== undefined)
    const rest = { key: bytes('k'), createRevision: 2, modRevision: 3, version: 2, lease: 0n }
    const pair = new CompressedPair(command.request.compressed, rest)
    assert.equal(valueLength(pair), 5000)
    assert.deepEqual(withValue(pair, pair.value), { ...rest, value: bytes('v'.repeat(5000)) })
    assert.equal(valueLength(withValue(pair, bytes('w'))), 1)
  })

  it('count in the hash of the state, though nobody has expanded them', () => {
    const hashOf = (value: string, place = 0): number => {
      const store = new TestStore()
      const commands = commandsOf(carriedAll([put('k', value), put('k', 'v'.repeat(5000))]))
      store.apply(commands[place] as Command)
      return store.machine.stateHash()
    }
    assert.equal(hashOf('a'.repeat(5000)), hashOf('a'.repeat(5000)))
    assert.notEqual(hashOf('a'.repeat(5000)), hashOf('b'.repeat(5000)))
    assert.notEqual(hashOf('a'.repeat(5000)), hashOf('a'.repeat(5000), 1))
  })

  it('damaged ones are malformed, at once or when the value is asked for', () => {
    const short = carriedAll([put('key', text(5000)), put('key', text(5000))])
    for (let length = 1; length < short.length; length += length < 60 ? 1 : 97) {
      const cut = short.slice(0, length)
      assert.throws(() => commandsOf(cut).map(plain), MalformedMessage, `${length} bytes`)
    }
    const longer = short.slice()
    longer[4] = (longer[4] as number) ^ 1
    assert.throws(() => commandsOf(longer), MalformedMessage)
    const endless = short.slice().fill(0xff, 1, 5)
    assert.throws(() => new CompressedPuts(endless), MalformedMessage)
    const single = short.slice()
    single[0] = 5
    assert.throws(() => commandsOf(single), MalformedMessage)
  })
})
