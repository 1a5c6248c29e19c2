/** Which plain writes go to a region together, and what each of them is told. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FlareCalls } from '../../../src/api/flaredb/router/flare-calls.ts'
import { type SessionMark, timestamp, type WriteOp } from '../../../src/core/region/types.ts'
import type { Message } from '../../../src/runtime/message.ts'
import { Outside } from '../../../src/runtime/outside.ts'
import type { RegionWrite } from '../../../src/wire/messages/region.ts'
import { key, NODES, ScriptedRegions, text } from '../../support/scripted-regions.ts'

const [node] = NODES as [(typeof NODES)[number]]
const PATIENT_MS = 5000

/** Two regions that meet at m, whose routes are known. */
class Bed {
  readonly cluster = new ScriptedRegions('m')
  readonly told = new Map<string, { readonly what: string; readonly atMs: number }>()
  #sequence = 0
  readonly #calls = FlareCalls.over(new Outside(this.cluster), { node, timeoutMs: PATIENT_MS })

  constructor() {
    this.write('a', 'z')
    this.pass(1000)
    this.cluster.asked.length = 0
    this.told.clear()
  }

  /** Each by a client of its own. */
  write(...names: readonly string[]): void {
    for (const name of names) this.one(name, PATIENT_MS)
  }

  /** Each under a mark of its own, of one session. */
  marked(...names: readonly string[]): void {
    for (const name of names) {
      this.#sequence++
      const mark = { session: timestamp(1n), sequence: this.#sequence, answeredBelow: 0 }
      this.one(name, PATIENT_MS, mark)
    }
  }

  one(name: string, timeoutMs: number, mark?: SessionMark): void {
    const op: WriteOp = {
      key: key(name),
      action: 'put',
      value: key(name),
      ttlMs: 0,
      expect: undefined,
    }
    this.#calls.within(timeoutMs).write('', op, mark, (told) => {
      const what = told.ok ? told.value.type : told.problem.reason
      this.told.set(name, { what, atMs: this.cluster.nowMs() })
    })
  }

  pass(ms: number): void {
    this.cluster.run(this.cluster.nowMs() + ms)
  }

  what(...names: readonly string[]): (string | undefined)[] {
    return names.map((name) => this.told.get(name)?.what)
  }

  /** The keys of each command, in the order in which regions were asked. */
  get commands(): string[] {
    return this.cluster.asked.flatMap(({ to, message }) =>
      to.kind === 'region' ? [keysOf(message).join('')] : [],
    )
  }
}

function keysOf(message: Message): string[] {
  const { command } = message as RegionWrite
  return command.op === 'write' ? command.ops.map((op) => text(op.key)) : []
}

test('what comes while a round is under way goes together after it, at one timestamp', () => {
  const bed = new Bed()
  bed.write('b')
  bed.pass(0.5)
  bed.write('c', 'd', 'y', 'e')
  bed.pass(1000)
  assert.deepEqual(bed.commands, ['b', 'cde', 'y'])
  assert.deepEqual(bed.what('b', 'c', 'd', 'e', 'y'), Array(5).fill('written'))
  const stamps = bed.cluster.asked.filter(({ message }) => message.kind === 'oracle.stamps')
  assert.equal(stamps.length, 2)
})

test('each version of a key is of one write: the second of one round goes by itself', () => {
  const bed = new Bed()
  bed.write('b', 'c', 'b')
  bed.pass(1000)
  assert.deepEqual(bed.commands, ['bc', 'b'])
  const versions = bed.cluster.changes.filter((change) => text(change.key) === 'b')
  assert.equal(new Set(versions.map(({ version }) => version)).size, 2)
})

test('what was refused together is tried one by one', () => {
  const bed = new Bed()
  const quota = { reason: 'quota', namespace: 1, limit: 'keys', max: 7 }
  bed.cluster.meddle = (_, message) =>
    keysOf({ command: { op: '' }, ...message } as Message).includes('c')
      ? ({ kind: 'region.refused', refusal: quota } as Message)
      : undefined
  bed.write('b', 'c', 'd')
  bed.pass(1000)
  assert.deepEqual(bed.commands, ['bcd', 'b', 'c', 'd'])
  assert.deepEqual(bed.what('b', 'c', 'd'), ['written', 'quota', 'written'])
})

test('a lost answer leaves open what became of all, and no region waits for another that is silent', () => {
  const bed = new Bed()
  bed.cluster.meddle = (to) => (to.kind === 'region' && to.key === '1' ? 'silent' : undefined)
  bed.write('b', 'c', 'y')
  bed.pass(1)
  bed.write('x', 'd')
  bed.pass(300)
  bed.write('w')
  bed.pass(10)
  assert.deepEqual(bed.what('y', 'x', 'w', 'b'), ['written', 'written', 'written', undefined])
  bed.pass(6000)
  assert.deepEqual(bed.what('b', 'c', 'd'), Array(3).fill('undetermined'))
  assert.deepEqual(bed.commands, ['bc', 'y', 'x', 'd', 'w'])
})

test('who has little time left goes alone', () => {
  const bed = new Bed()
  bed.cluster.meddle = (to) => (to.kind === 'region' ? 'silent' : undefined)
  bed.write('b')
  bed.one('c', 300)
  bed.pass(400)
  assert.deepEqual(bed.what('b', 'c'), [undefined, 'undetermined'])
})

test('where all regions are slow no more is asked of them at once', () => {
  const bed = new Bed()
  bed.cluster.meddle = (to) => (to.kind === 'region' ? 'silent' : undefined)
  bed.write('b', 'y')
  bed.pass(1)
  bed.write('c')
  bed.pass(400)
  assert.deepEqual(bed.commands, ['b', 'y'])
  bed.pass(1000)
  assert.deepEqual(bed.commands, ['b', 'y', 'c'])
})

test('marked writes go together, and apart from others: an answer that is remembered is of marked ones alone', () => {
  const bed = new Bed()
  bed.marked('b')
  bed.write('c')
  bed.marked('d')
  bed.pass(1000)
  assert.deepEqual(bed.commands, ['bd', 'c'])
  assert.deepEqual(bed.what('b', 'c', 'd'), Array(3).fill('written'))
})

test('marked writes whose answer is lost go again, each by itself', () => {
  const bed = new Bed()
  let lost = 0
  bed.cluster.meddle = (to) => (to.kind === 'region' && lost++ === 0 ? 'done-silent' : undefined)
  bed.marked('b', 'd')
  bed.pass(3000)
  // Elsewhere first: the leader may be gone.
  assert.deepEqual(bed.commands, ['bd', 'b', 'd', 'b', 'd'])
  assert.deepEqual(bed.what('b', 'd'), ['written', 'written'])
})
