/** The FlareDB client against a real door over scripted regions. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import {
  type Change,
  connect,
  type FlareClient,
  FlareError,
  NamespaceMode,
  textOf,
  Undetermined,
  VersionMismatch,
  type Watch,
} from '../../src/client/flaredb/index.ts'
import type { IdempotencyKey, Timestamp } from '../../src/core/flaredb/region/types.ts'
import {
  type FlareDoor,
  openFlareDoor,
  openHangingDoor,
  openMuteDoor,
} from '../support/flare-door.ts'

/** So many changes, as a loop gets them. */
async function some(watch: Watch, count: number): Promise<Change[]> {
  const changes: Change[] = []
  for await (const change of watch) if (changes.push(change) === count) break
  return changes
}

const shown = (changes: readonly Change[]): string[] =>
  changes.map(({ type, key, value }) => `${type} ${textOf(key)} ${textOf(value)}`.trimEnd())

describe('the FlareDB client', { timeout: 30_000 }, () => {
  let door: FlareDoor
  let db: FlareClient
  before(async () => {
    door = await openFlareDoor('g', 'p')
    db = connect({ endpoints: [door.endpoint] })
  })
  after(async () => {
    db.close()
    await door.close()
  })

  it('rejects what it would have to change, and does not call that undetermined', async () => {
    const ns = db.namespace()
    const invalid = { name: 'FlareError', reason: 'invalid' }
    await assert.rejects(ns.put('unsent', 'a\ud800'), /unpaired surrogate/)
    await assert.rejects(db.namespace('a\ud800').put('unsent', 'v'), invalid)
    await assert.rejects(ns.put('unsent', 'v', { ttlMs: -1 }), invalid)
    await assert.rejects(ns.cas('unsent', 'v', 2n ** 64n), invalid)
    await assert.rejects(ns.page({ limit: 1.5 }), invalid)
    await assert.rejects(some(ns.watch({ holdMs: 2 ** 32 }), 1), invalid)
    await assert.rejects(db.admin.createNamespace('typo', 'eventaul' as never), invalid)
    assert.equal(await ns.get('unsent'), undefined)
    assert.equal(textOf(Buffer.from('\ufeffa')), '\ufeffa')
  })

  it('gets what it put, at the version it was told', async () => {
    const ns = db.namespace()
    const version = await ns.put('a', 'one')
    const row = await ns.get('a')
    assert.deepEqual([row && textOf(row.value), row?.version], ['one', version])
    await ns.delete('a')
    assert.equal(await ns.get('a'), undefined)
    await ns.put('x', '1')
    await ns.put('b', '2')
    const rows = await ns.getMany(['x', 'none', 'b'])
    assert.deepEqual(
      rows.map(({ key }) => textOf(key)),
      ['x', 'b'],
    )
  })

  it('watches what happens, and comes back to where it was', async () => {
    const ns = db.namespace()
    const watch = ns.watch({ prefix: 'w', since: await db.timestamp(), previous: true })
    await ns.put('w1', 'one')
    await ns.put('zz', 'x')
    await ns.put('w2', 'two')
    await ns.delete('w1')
    const [first, second, third] = await some(watch, 3)
    assert.deepEqual(shown([first, second, third].flatMap((each) => each ?? [])).toSorted(), [
      'delete w1',
      'put w1 one',
      'put w2 two',
    ])
    const gone = [first, second, third].find((each) => each?.type === 'delete')
    assert.equal(gone?.previous && textOf(gone.previous.value), 'one')
    // It was left in the middle of a loop: what was told since then may come again.
    const again = some(watch, 4)
    await ns.put('w3', 'three')
    assert.equal(shown(await again).at(-1), 'put w3 three')
  })

  it('tells how far it has come, and ends when it is told to', async () => {
    const ending = new AbortController()
    const before = await db.timestamp()
    const watch = db.namespace().watch({ signal: ending.signal, progressMs: 100 })
    const seen: bigint[] = []
    for await (const { changes, resolved } of watch.batches()) {
      assert.deepEqual(changes, [])
      seen.push(resolved)
      if (seen.length === 3) ending.abort()
    }
    assert.equal(seen.length, 3)
    assert.ok(seen.every((resolved, i) => resolved > (seen[i - 1] ?? before)))
    assert.equal(watch.resolved, seen.at(-1))
  })

  it('goes on with the next node when one is gone, and gives up when none answers', async () => {
    const [one, two] = [await openFlareDoor('m'), await openFlareDoor('m')]
    const both = connect({ endpoints: [one.endpoint, two.endpoint] })
    const watch = both.namespace().watch({ since: 1n << 20n, timeoutMs: 300 })
    const writer = connect({ endpoints: [two.endpoint] })
    const loop = watch.batches()
    await loop.next()
    // Each door has a clock of its own here; in a cluster the next node's is never behind.
    for (let i = 0; i < 100_000; i++) two.cluster.stamp()
    await writer.namespace().put('a', 'at the other')
    await one.close()
    for (let batch = await loop.next(); ; batch = await loop.next()) {
      assert.ok(!batch.done)
      if (batch.value.changes.length > 0) break
    }
    await two.close()
    await assert.rejects(async () => {
      for (;;) await loop.next()
    }, FlareError)
    for (const each of [both, writer]) each.close()
  })

  it('is refused below the safe point, and in eventual namespaces', async () => {
    const ns = db.namespace()
    door.cluster.safePoint = (await db.timestamp()) as Timestamp
    const reason = async (watch: Watch) => {
      const failed = await some(watch, 1).catch((error: unknown) => error)
      return failed instanceof FlareError ? failed.reason : failed
    }
    assert.equal(await reason(ns.watch({ since: 1n << 20n })), 'too-old')
    assert.equal(await reason(ns.watch({ progressMs: 1 })), 'invalid')
    const eventual = await openFlareDoor()
    eventual.cluster.mode = 'eventual'
    const other = connect({ endpoints: [eventual.endpoint] })
    assert.equal(await reason(other.namespace().watch()), 'namespace-mode')
    other.close()
    await eventual.close()
  })

  it('compares and swaps; a mismatch tells the version', async () => {
    const ns = db.namespace()
    const made = await ns.cas('c', '1', 0n)
    const swapped = await ns.cas('c', '2', made)
    await assert.rejects(ns.cas('c', '3', made), (error: unknown) => {
      assert.ok(error instanceof VersionMismatch)
      assert.equal(error.current, swapped)
      return true
    })
    await assert.rejects(ns.casDelete('c', made), VersionMismatch)
    await ns.casDelete('c', swapped)
    assert.equal(await ns.get('c'), undefined)
  })

  it('scans page after page over regions, both ways, and ends early', async () => {
    const ns = db.namespace()
    const names = [...'defghijklmnopqrs'].map((letter) => `scan-${letter}`)
    // Of all regions: the prefix is put behind the letter.
    for (const name of [...'defghijklmnopqrs']) await ns.put(`${name}-scan`, name)
    for (const reverse of [false, true]) {
      const seen: string[] = []
      for await (const row of ns.scan({ from: 'd', to: 's-z', limit: 3, reverse })) {
        seen.push(textOf(row.value))
      }
      const letters = names.map((name) => name.slice(-1))
      assert.deepEqual(seen, reverse ? letters.reverse() : letters)
    }
    let first: string | undefined
    for await (const row of ns.scan({ from: 'd' })) {
      first = textOf(row.value)
      break
    }
    assert.equal(first, 'd')
    const page = await ns.page({ from: 'd', to: 's-z', limit: 2 })
    const next = await ns.page(page.next)
    assert.deepEqual(
      next.rows.map(({ value }) => textOf(value)),
      ['f', 'g'],
    )
    assert.equal(await ns.deleteRange({ from: 'd', to: 's-z' }), names.length)
  })

  it('a batch tells of every part; a mismatch stops its region alone', async () => {
    const ns = db.namespace()
    await ns.put('h', 'old')
    const parts = await ns.batch([
      { op: 'put', key: 'b1', value: '1' },
      { op: 'put', key: 'h', value: 'new', expect: 0n },
      { op: 'delete', key: 'b2' },
    ])
    assert.deepEqual(
      parts.map(({ ops, error }) => [ops, error?.name]),
      [
        [[0, 2], undefined],
        [[1], 'VersionMismatch'],
      ],
    )
  })

  it('a lost answer: with a session the write goes again under its mark, without it is undetermined', async () => {
    const marks: unknown[] = []
    let lost = 0
    door.cluster.intercept = (to, message) => {
      if (to.kind !== 'region' || message.kind !== 'write') return undefined
      const { command } = message
      marks.push(command.op === 'write' ? command.idempotencyKeys[0] : 'other')
      return lost++ === 0 ? 'reply-lost' : undefined
    }
    await db.namespace().put('lost', '1')
    assert.ok(marks.length >= 2 && marks[0] !== undefined)
    for (const mark of marks) assert.deepEqual(mark, marks[0])

    lost = 0
    marks.length = 0
    const plain = connect({ endpoints: [door.endpoint], sessions: false })
    await assert.rejects(plain.namespace().put('lost', '2'), Undetermined)
    assert.deepEqual(marks, [undefined])
    plain.close()
    door.cluster.intercept = () => undefined
  })

  it('many writes at a time bear marks of few sessions, none twice', async () => {
    const marks = new Set<string>()
    const seen = new Set<bigint>()
    const first: IdempotencyKey[] = []
    door.cluster.intercept = (to, message) => {
      if (to.kind !== 'region' || message.kind !== 'write') return undefined
      const { command } = message
      assert.ok(command.op === 'write' && command.idempotencyKeys.length === command.ops.length)
      for (const mark of command.idempotencyKeys) {
        assert.ok(mark.sequence - mark.ackedBelow < 128)
        marks.add(`${mark.session} ${mark.sequence}`)
        if (first.length < 90) first.push(mark)
        seen.add(mark.session)
      }
      return undefined
    }
    const ns = db.namespace()
    await Promise.all(Array.from({ length: 300 }, (_, i) => ns.put(`many-${i}`, 'x')))
    assert.equal(marks.size, 300)
    // All of these left before any was answered.
    const lowest = Math.min(...first.map(({ sequence }) => sequence))
    assert.deepEqual([...new Set(first.map(({ ackedBelow }) => ackedBelow))], [lowest])
    assert.ok(seen.size <= 5, `${seen.size} sessions`)
    door.cluster.intercept = () => undefined
  })

  it('an endpoint that hangs is left for the next: by reads, and by writes that bear a mark', async () => {
    const hanging = await openHangingDoor()
    const both = connect({ endpoints: [hanging.endpoint, door.endpoint], timeoutMs: 15_000 })
    const ns = both.namespace()
    await ns.put('not-hung', '1')
    assert.equal(textOf((await ns.get('not-hung'))?.value ?? new Uint8Array()), '1')
    both.close()
    await hanging.close()
  })

  it('a write that one door gave up goes to the next, under its mark', async () => {
    const deaf = await openFlareDoor()
    deaf.cluster.intercept = (to, { kind }) =>
      to.kind === 'region' && kind === 'write' ? 'request-lost' : undefined
    const both = connect({ endpoints: [deaf.endpoint, door.endpoint] })
    await both.namespace().put('given-up', '1', { tryMs: 300 })
    assert.notEqual(await db.namespace().get('given-up'), undefined)
    both.close()
    await deaf.close()
  })

  it('after a try that was not answered no refusal is certain: the write is undetermined', async () => {
    const [mute, other] = [await openMuteDoor(), await openFlareDoor()]
    const there = connect({ endpoints: [other.endpoint] })
    await there.namespace().put('taken', '1')
    const tryMs = 300
    const writes: ((both: FlareClient) => Promise<unknown>)[] = [
      (both) => both.namespace().cas('taken', '2', 0n, { tryMs }),
      (both) => both.namespace().casDelete('taken', 1n, { tryMs }),
      async (both) => {
        const op = { op: 'put', key: 'taken', value: '2', expect: 0n } as const
        const [part] = await both.namespace().batch([op], { tryMs })
        throw part?.error
      },
      (both) => both.namespace('nope').put('taken', '2', { tryMs }),
    ]
    for (const write of writes) {
      const both = connect({ endpoints: [mute.endpoint, other.endpoint] })
      await assert.rejects(write(both), (error: unknown) => {
        assert.ok(error instanceof Undetermined, String(error))
        assert.match(error.message, /an earlier attempt got no response/)
        return true
      })
      both.close()
    }
    there.close()
    await mute.close()
    await other.close()
  })

  it('errors have classes and reasons', async () => {
    await assert.rejects(db.namespace('nope').get('a'), (error: unknown) => {
      assert.ok(error instanceof FlareError)
      assert.deepEqual(
        [error.reason, /there is no namespace nope/.test(error.message)],
        ['not-found', true],
      )
      return true
    })
    const other = await openFlareDoor()
    other.cluster.mode = 'eventual'
    const there = connect({ endpoints: [other.endpoint] })
    await assert.rejects(there.namespace().get('a'), NamespaceMode)
    there.close()
    await other.close()
  })

  it('looks at namespaces, regions and stores', async () => {
    const [namespace] = await db.admin.namespaces()
    assert.deepEqual([namespace?.name, namespace?.mode], ['default', 'strong'])
    const ids: bigint[] = []
    for await (const region of db.admin.regions('default')) ids.push(region.id)
    assert.deepEqual(ids, [1n, 2n, 3n])
    const { stores, driver } = await db.admin.stores()
    assert.deepEqual([stores.map(({ state }) => state), driver], [['up', 'up', 'draining'], 'n1'])
    await db.admin.split(1n, ['d'])
    const before = await db.timestamp()
    assert.ok((await db.timestamp()) > before)
  })
})
