/** The two-phase commit coordinator against scripted responses, including lost ones and splits. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { NO_TS } from '../../../../src/core/flaredb/region/timestamps.ts'
import {
  type CommandResult,
  type Lock,
  namespaceId,
  type Timestamp,
  timestamp,
} from '../../../../src/core/flaredb/region/types.ts'
import { TxnCoordinator } from '../../../../src/core/flaredb/txn/coordinator.ts'
import { lockTtlMs } from '../../../../src/core/flaredb/txn/prewrite.ts'
import type {
  TxnEffect,
  TxnMutation,
  TxnOutcome,
  TxnResponse,
} from '../../../../src/core/flaredb/txn/types.ts'
import { bytesOf, textOf } from '../region/region-fixture.ts'

const START = timestamp(100n)
const COMMIT_TS = timestamp(200n)

type Request = Exclude<TxnEffect, { type: 'end' }>
type Reply = (request: Request) => TxnResponse | undefined

const mutationOf = (key: string, bytes = 1): TxnMutation => ({
  namespace: namespaceId(key < 'm' ? 1 : 2),
  key: bytesOf(key),
  action: 'put',
  value: new Uint8Array(bytes),
})

const result = (item: CommandResult, lost = false): TxnResponse => ({
  type: 'result',
  result: item,
  lost,
})
const MOVED_LOST: TxnResponse = { type: 'moved', lost: true }
const UNAVAILABLE = { reason: 'unavailable', text: 'no route' }
const FAILED: TxnResponse = { type: 'failed', failure: UNAVAILABLE, lost: false }
const UNANSWERED: TxnResponse = { type: 'failed', failure: UNAVAILABLE, lost: true }
const prewritten = (change: { committed?: Timestamp; minCommitTs?: Timestamp }): TxnResponse =>
  result({ op: 'prewritten', committed: undefined, minCommitTs: NO_TS, ...change })
const PREWRITTEN = prewritten({})

/** Responds with success to everything, with one region per namespace. */
const succeed: Reply = (request) => {
  switch (request.type) {
    case 'group': {
      const parts = [1, 2].map((id) =>
        request.mutations.filter(({ namespace }) => namespace === id),
      )
      return { type: 'grouped', parts: parts.filter(({ length }) => length > 0) }
    }
    case 'timestamp':
      return { type: 'timestamp', ts: COMMIT_TS }
    case 'resolve-locks':
      return { type: 'resolved', alive: true }
    case 'command': {
      const { command } = request
      if (command.op === 'prewrite') {
        return command.onePhase ? prewritten({ committed: COMMIT_TS }) : PREWRITTEN
      }
      if (command.op === 'await-unlock') return result({ op: 'done' })
      return result({ op: command.op === 'commit' ? 'committed' : 'rolled-back' })
    }
  }
}

/** Runs a coordinator, and returns a summary of its requests and its outcome. */
function commit(
  keys: readonly string[],
  reply: Reply,
  reserved = false,
): { requests: string[]; outcome: TxnOutcome } {
  const coordinator = new TxnCoordinator({
    startTs: START,
    elapsedMs: 0,
    reserved,
    mutations: keys.map((key) => mutationOf(key)),
  })
  const requests: string[] = []
  const outcomes: TxnOutcome[] = []
  for (
    let effects = coordinator.takeEffects();
    effects.length > 0;
    effects = coordinator.takeEffects()
  ) {
    for (const request of effects) {
      if (request.type === 'end') {
        outcomes.push(request.outcome)
        continue
      }
      requests.push(summarize(request))
      const response = reply(request) ?? succeed(request)
      assert.ok(response)
      coordinator.onResponse(request.id, response)
    }
  }
  assert.equal(outcomes.length, 1, 'a transaction ends once')
  return { requests, outcome: outcomes[0] as TxnOutcome }
}

function summarize(request: Request): string {
  if (request.type !== 'command') return request.type
  const phase =
    request.command.op === 'prewrite' && request.command.onePhase ? 'one-phase' : request.command.op
  return `${phase} ${request.keys.map(textOf).join('')}`
}

/** Gives these responses, in order, to the commands with this op. */
function respondTo(op: string, responses: readonly TxnResponse[]): Reply {
  const remaining = [...responses]
  return (request) =>
    request.type === 'command' && request.command.op === op ? remaining.shift() : undefined
}

const lockOf = (key: string): Lock => ({
  key: bytesOf(key),
  primary: bytesOf(key),
  primaryNamespace: namespaceId(1),
  startTs: timestamp(50n),
  ttlMs: 3000,
})

describe('TxnCoordinator', () => {
  it('commits in one phase within one region', () => {
    const { requests, outcome } = commit(['a', 'b'], () => undefined)
    assert.deepEqual(requests, ['group', 'one-phase ab'])
    assert.deepEqual(outcome, { type: 'committed', commitTs: COMMIT_TS })
  })

  it('prewrites and commits the primary first', () => {
    const { requests, outcome } = commit(['x', 'a', 'y', 'b'], () => undefined)
    assert.deepEqual(requests, [
      'group',
      'prewrite xy',
      'prewrite ab',
      'timestamp',
      'commit xy',
      'commit ab',
    ])
    assert.deepEqual(outcome, { type: 'committed', commitTs: COMMIT_TS })
  })

  it('puts the primary first among the keys of its commit', () => {
    const { requests } = commit(['y', 'x', 'a'], (request) =>
      request.type === 'group'
        ? { type: 'grouped', parts: [[mutationOf('a')], [mutationOf('x'), mutationOf('y')]] }
        : undefined,
    )
    assert.ok(requests.includes('commit yx'))
  })

  it('rolls back its locks before reporting an abort', () => {
    const conflict: CommandResult = {
      op: 'conflict',
      key: bytesOf('a'),
      reason: 'newer-version',
      version: timestamp(150n),
    }
    const { requests, outcome } = commit(
      ['x', 'a'],
      respondTo('prewrite', [PREWRITTEN, result(conflict)]),
    )
    assert.deepEqual(requests, ['group', 'prewrite x', 'prewrite a', 'rollback x'])
    assert.ok(outcome.type === 'aborted' && outcome.reason === 'conflict' && outcome.retryable)
    assert.deepEqual(outcome.key, bytesOf('a'))
  })

  it('also rolls back batches whose prewrite got no response', () => {
    const { requests, outcome } = commit(
      ['x', 'a'],
      respondTo('prewrite', [PREWRITTEN, UNANSWERED]),
    )
    assert.deepEqual(requests.slice(3), ['rollback x', 'rollback a'])
    assert.ok(outcome.type === 'aborted', 'the abort is certain because no commit was sent')
  })

  it("is undetermined and does not roll back if the primary's commit gets no response", () => {
    const { requests, outcome } = commit(['x', 'a'], respondTo('commit', [UNANSWERED]))
    assert.equal(requests.at(-1), 'commit x')
    assert.deepEqual(outcome, { type: 'undetermined' })
  })

  it('acknowledges only when no other namespace depends on the primary', () => {
    const DONE = result({ op: 'committed' })
    const rest = (...responses: readonly TxnResponse[]) =>
      commit(['x', 'a'], respondTo('commit', [DONE, ...responses])).outcome.type
    assert.equal(rest(MOVED_LOST), 'committed')
    assert.equal(rest(UNANSWERED), 'undetermined')
    assert.equal(rest(MOVED_LOST, FAILED), 'undetermined')
    const failing = respondTo('commit', [DONE, FAILED])
    const oneNamespace = commit(['x', 'y'], (request) =>
      request.type === 'group'
        ? { type: 'grouped', parts: request.mutations.map((item) => [item]) }
        : failing(request),
    )
    assert.equal(oneNamespace.outcome.type, 'committed')
  })

  it('is undetermined if a one-phase commit gets no response', () => {
    const { outcome } = commit(['a'], respondTo('prewrite', [UNANSWERED]))
    assert.deepEqual(outcome, { type: 'undetermined' })
  })

  it('is undetermined if regrouping fails after a lost one-phase commit and a split', () => {
    const afterSplit = (lost: boolean) =>
      commit(['a', 'b'], (request) => {
        if (request.type === 'command') return { type: 'moved', lost }
        return request.type === 'group' && request.id > 1 ? FAILED : undefined
      })
    assert.deepEqual(afterSplit(true).outcome, { type: 'undetermined' })
    assert.equal(afterSplit(false).outcome.type, 'failed')
  })

  it('is undetermined if a retry fails after a lost primary commit and a split', () => {
    const afterSplit = (first: TxnResponse, ...laterResponses: readonly TxnResponse[]) =>
      commit(['x', 'y', 'a'], respondTo('commit', [first, ...laterResponses]))
    assert.deepEqual(afterSplit(MOVED_LOST, FAILED).outcome, { type: 'undetermined' })
    const moved: TxnResponse = { type: 'moved', lost: false }
    assert.deepEqual(afterSplit(MOVED_LOST, moved, FAILED).outcome, { type: 'undetermined' })
    assert.equal(afterSplit({ type: 'moved', lost: false }, FAILED).outcome.type, 'aborted')
    assert.equal(afterSplit(MOVED_LOST).outcome.type, 'committed')
  })

  it('settles a lost one-phase commit by rolling back when another lock keeps blocking it', () => {
    const locked = result({ op: 'locked', locks: [lockOf('a')] }, true)
    const always = (rollback: TxnResponse): Reply => {
      return (request) => {
        if (request.type !== 'command') return undefined
        return request.command.op === 'prewrite' ? locked : rollback
      }
    }
    const rolledBack = commit(['a'], always(result({ op: 'rolled-back' })))
    assert.equal(rolledBack.requests.at(-1), 'rollback a')
    assert.ok(rolledBack.outcome.type === 'aborted' && rolledBack.outcome.reason === 'locked')
    const committed: CommandResult = {
      op: 'conflict',
      key: bytesOf('a'),
      reason: 'committed',
      version: timestamp(170n),
    }
    const done = commit(['a'], always(result(committed)))
    assert.deepEqual(done.outcome, { type: 'committed', commitTs: timestamp(170n) })
    for (const noResponse of [UNANSWERED, FAILED] as const) {
      assert.deepEqual(commit(['a'], always(noResponse)).outcome, { type: 'undetermined' })
    }
  })

  it('rolls back a batch whose lost prewrite was followed by an answered one', () => {
    const later = { ...lockOf('x'), startTs: timestamp(150n) }
    const blocked = result({ op: 'locked', locks: [later] }, true)
    const conflict = result({
      op: 'conflict',
      key: bytesOf('x'),
      reason: 'exists',
      version: timestamp(40n),
    })
    const { requests } = commit(['a', 'x'], respondTo('prewrite', [PREWRITTEN, blocked, conflict]))
    assert.deepEqual(requests.slice(-3), ['prewrite x', 'rollback a', 'rollback x'])
  })

  it('rolls back nothing after a conflict that every coordinator would meet', () => {
    const conflict = result({
      op: 'conflict',
      key: bytesOf('a'),
      reason: 'newer-version',
      version: COMMIT_TS,
    })
    const { requests, outcome } = commit(['a'], respondTo('prewrite', [conflict]))
    assert.deepEqual(requests, ['group', 'one-phase a'])
    assert.equal(outcome.type, 'aborted')
  })

  it('is committed if an earlier send turns out to have committed', () => {
    const earlier = prewritten({ committed: timestamp(170n) })
    const { requests, outcome } = commit(['x', 'a'], respondTo('prewrite', [earlier]))
    assert.deepEqual(outcome, { type: 'committed', commitTs: timestamp(170n) })
    assert.deepEqual(requests, ['group', 'prewrite x', 'group', 'commit a', 'commit x'])
  })

  it('adopts the timestamp at which another coordinator has committed the primary', () => {
    const commitTs = timestamp(170n)
    const status = respondTo('commit', [
      result({ op: 'txn-status', status: 'committed', commitTs, ttlMs: 0 }),
    ])
    const sent: string[] = []
    const { outcome } = commit(['x', 'a'], (request) => {
      if (request.type === 'command' && request.command.op === 'commit')
        sent.push(`${summarize(request)} at ${request.command.commitTs}`)
      return status(request)
    })
    assert.deepEqual(sent, ['commit x at 200', 'commit a at 170', 'commit x at 170'])
    assert.deepEqual(outcome, { type: 'committed', commitTs })
  })

  it('rolls back no other key if the primary turns out to be committed, or cannot be reached', () => {
    const givingUp = (rollback: TxnResponse) => {
      const replies = [
        respondTo('prewrite', [PREWRITTEN, UNANSWERED]),
        respondTo('rollback', [rollback]),
      ]
      return commit(['x', 'a'], (request) => replies[0]?.(request) ?? replies[1]?.(request))
    }
    const version = timestamp(170n)
    const overtaken = givingUp(
      result({ op: 'conflict', key: bytesOf('x'), reason: 'committed', version }),
    )
    assert.deepEqual(overtaken.requests.slice(3), ['rollback x', 'group', 'commit a', 'commit x'])
    assert.deepEqual(overtaken.outcome, { type: 'committed', commitTs: version })
    const cutOff = givingUp(UNANSWERED)
    assert.deepEqual(cutOff.requests.slice(3), ['rollback x'])
    assert.deepEqual(cutOff.outcome, { type: 'failed', failure: UNAVAILABLE })
    const tooOld = givingUp(result({ op: 'undetermined' }))
    assert.partialDeepStrictEqual(tooOld.outcome, {
      type: 'failed',
      failure: { reason: 'too-old' },
    })
  })

  it('allocates timestamps until one reaches minCommitTs', () => {
    let allocated = 0
    const { requests, outcome } = commit(['x', 'a'], (request) => {
      if (request.type === 'timestamp')
        return { type: 'timestamp', ts: timestamp(200n + BigInt(allocated++)) }
      const first = request.type === 'command' && request.command.op === 'prewrite'
      return first && request.keys.length === 1 && request.namespace === namespaceId(1)
        ? prewritten({ minCommitTs: timestamp(202n) })
        : undefined
    })
    assert.deepEqual(requests.slice(3), [
      'timestamp',
      'timestamp',
      'timestamp',
      'commit x',
      'commit a',
    ])
    assert.deepEqual(outcome, { type: 'committed', commitTs: timestamp(202n) })
  })

  it('allocates a new timestamp when readers have pushed the primary', () => {
    const low: CommandResult = {
      op: 'conflict',
      key: bytesOf('x'),
      reason: 'commit-too-low',
      version: timestamp(300n),
    }
    const { requests, outcome } = commit(['x', 'a'], respondTo('commit', [result(low)]))
    assert.deepEqual(requests.slice(3), [
      'timestamp',
      'commit x',
      'timestamp',
      'commit x',
      'commit a',
    ])
    assert.equal(outcome.type, 'committed')
  })

  it('waits for live locks and eventually aborts', () => {
    const locked = result({ op: 'locked', locks: [lockOf('a')] })
    const twice = commit(['a'], respondTo('prewrite', [locked, locked]))
    assert.deepEqual(twice.requests.slice(1), [
      'one-phase a',
      'resolve-locks',
      'one-phase a',
      'resolve-locks',
      'one-phase a',
    ])
    assert.equal(twice.outcome.type, 'committed')
    const { outcome } = commit(['a'], respondTo('prewrite', Array(100).fill(locked)))
    assert.ok(outcome.type === 'aborted' && outcome.reason === 'locked' && outcome.retryable)
  })

  it('queues only while it holds neither locks nor reservations', () => {
    const queued = (reserved: boolean): string[] => {
      const waiting: string[] = []
      const record: Reply = (request) => {
        if (request.type === 'command' && request.wait) waiting.push(summarize(request))
        return undefined
      }
      commit(['a', 'x'], record, reserved)
      return waiting
    }
    assert.deepEqual(queued(false), ['prewrite a'])
    assert.deepEqual(queued(true), [])
  })

  it('waits only for younger transactions once it holds a lock', () => {
    const younger = { ...lockOf('x'), startTs: timestamp(150n) }
    const after = (...locks: Lock[]) =>
      commit(['a', 'x'], respondTo('prewrite', [PREWRITTEN, result({ op: 'locked', locks })]))
    assert.deepEqual(after(younger).requests.slice(3, 5), ['await-unlock x', 'prewrite x'])
    assert.deepEqual(after(younger, lockOf('x')).requests.slice(3), ['resolve-locks', 'rollback a'])
    assert.deepEqual(after().requests.slice(3), ['rollback a'])
  })

  it('makes its abort final if it gives way before it has a lock', () => {
    const blocked = respondTo('prewrite', [result({ op: 'locked', locks: [] })])
    assert.deepEqual(commit(['a'], blocked, true).requests, ['group', 'one-phase a', 'rollback a'])
  })

  it('regroups its batches after a split', () => {
    let groups = 0
    const { requests, outcome } = commit(['x', 'y', 'a'], (request) => {
      if (
        request.type === 'command' &&
        textOf(request.keys[0] as Uint8Array) === 'x' &&
        request.keys.length > 1
      ) {
        return { type: 'moved', lost: false }
      }
      if (request.type !== 'group') return undefined
      groups += 1
      return groups === 1
        ? undefined
        : { type: 'grouped', parts: request.mutations.map((item) => [item]) }
    })
    assert.deepEqual(requests, [
      'group',
      'prewrite xy',
      'group',
      'prewrite x',
      'prewrite a',
      'prewrite y',
      'timestamp',
      'commit x',
      'commit a',
      'commit y',
    ])
    assert.equal(outcome.type, 'committed')
  })

  it('sends batches that fit in a log entry', () => {
    const mutations = ['a', 'b', 'c'].map((key) => mutationOf(key, 600_000))
    const coordinator = new TxnCoordinator({ startTs: START, elapsedMs: 0, mutations })
    const [group] = coordinator.takeEffects()
    assert.ok(group?.type === 'group')
    coordinator.onResponse(group.id, { type: 'grouped', parts: [mutations] })
    const [first, ...others] = coordinator.takeEffects()
    assert.ok(first?.type === 'command' && others.length === 0)
    assert.ok(first.command.op === 'prewrite' && !first.command.onePhase)
    assert.deepEqual(first.keys.map(textOf), ['a'])
  })

  it('sends heartbeats only while the primary is locked', () => {
    const mutations = ['a', 'x'].map((key) => mutationOf(key))
    const coordinator = new TxnCoordinator({ startTs: START, elapsedMs: 0, mutations })
    const respondToNext = (): Request => {
      const [request] = coordinator.takeEffects()
      assert.ok(request && request.type !== 'end')
      coordinator.onResponse(request.id, succeed(request) as TxnResponse)
      return request
    }
    coordinator.keepAlive(1500)
    respondToNext()
    respondToNext()
    coordinator.keepAlive(1500)
    const alive = coordinator
      .takeEffects()
      .find((request) => request.type === 'command' && request.command.op === 'txn-heartbeat')
    assert.ok(alive?.type === 'command' && alive.command.op === 'txn-heartbeat')
    assert.equal(alive.command.ttlMs, 1500 + coordinator.ttlMs)
  })
})

describe('Lock TTL', () => {
  it('grows within its bounds', () => {
    assert.equal(lockTtlMs(0), 3000)
    assert.equal(lockTtlMs(4 * 1024 * 1024), 12_000)
    assert.equal(lockTtlMs(2 ** 30), 20_000)
  })
})
