/** Random programs under faults and cancellations: each replays, ends, and leaves nothing behind. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { retrying, type SimulatedRandom, simulate } from 'plasma-cluster/sim'
import { defineLimiter, type Flow, type Step, type Workflow } from 'plasma-cluster/workflows'
import { type Code, diary, work, workflowOf } from './support.ts'

const LEAVES = [
  'effect',
  'effect',
  'failure',
  'request',
  'sleep',
  'signal',
  'random',
  'changed',
  'limit',
] as const
const PARENTS = ['sequence', 'all', 'allSettled', 'race', 'catch', 'shield', 'child'] as const

type Program = readonly [type: (typeof LEAVES | typeof PARENTS)[number], ...parts: Program[]]

function programOf(random: SimulatedRandom, depth: number): Program {
  if (depth === 0 || random() < 0.15) return [random.pick(LEAVES)]
  const parts = Array.from({ length: random.between(2, 3) }, () => programOf(random, depth - 1))
  return [random.pick(PARENTS), ...parts]
}

const gate = defineLimiter({ kind: 'gate', concurrency: 1 })
const job: Workflow = workflowOf((flow, program) =>
  interpret(flow, program as Program, flow.key, []),
)

/** Each effect's input has all that happened before it, in any branch, so a replay in another order parks the run. */
function* interpret(
  flow: Parameters<Code>[0],
  [type, ...parts]: Program,
  place: string,
  log: unknown[],
): Step<void> {
  const branches = parts.map((part, i) => () => interpret(flow, part, `${place}.${i}`, log))
  const effect = (fail = '') => flow.run('work', work, { value: [place, `${log}`.length], fail })
  const steps: Record<Program[0], () => Step<unknown>> = {
    effect,
    failure: () => effect('no'),
    request: () => reserve(flow, place),
    sleep: () => flow.sleep(300),
    signal: () => flow.race('wait', { go: flow.signal('go'), late: flow.sleep(300) }),
    random: flow.random,
    changed: () => flow.changed('x'),
    limit: () => flow.limit('turn', gate, 'x', effect),
    sequence: () => flow.all('all', branches, { concurrency: 1 }),
    all: () => flow.all('all', branches),
    allSettled: () => flow.allSettled('settled', branches, { concurrency: 2 }),
    race: () => flow.race('race', Object.fromEntries(branches.entries())),
    shield: () => flow.uninterruptible(flow.all('all', branches)),
    child: () => flow.child('child', job, `${place}c`, parts[0]),
    *catch() {
      try {
        yield* flow.all('try', branches)
      } catch {
        yield* effect()
      }
    },
  }
  log.push(place, yield* steps[type]())
}

function* reserve(flow: Flow, place: string) {
  yield* flow.request('take', diary, flow.key).note(`+${place}`)
  flow.onFailure(flow.send('give', diary, flow.key).note(`-${place}`))
}

for (const [level, seeds] of [
  ['actor', 150],
  ['cluster', 3],
] as const) {
  it(`at the ${level} level`, async () => {
    const { faults } = await simulate({
      actors: [job, diary, gate],
      ...{ level, seeds, operations: 4 },
      setup: () => new Map<string, string>(),
      effects: {
        async work({ value: [place], fail }, { shared, idempotencyKey, sleep, random }) {
          assert.equal(shared.get(place) ?? idempotencyKey, idempotencyKey)
          shared.set(place, idempotencyKey)
          await sleep(random.below(300))
          if (fail) throw new Error(fail)
        },
      },
      async workload({ cluster, client, random, running, sleep }) {
        for (let i = 0; running(); i++) {
          const [key, program] = [`${client}-${i}`, programOf(random, 3)]
          await retrying(() => cluster.workflow(job, key).start(program))
          await sleep(random.pick([0, 100, 400]))
          await cluster.call('job', key, random.pick(['go', 'cancel'])).catch(() => {})
        }
      },
      invariants: { limited: ({ rows }) => rows(gate, 'x', 'holders').length <= 1 },
      async check({ states, rows, cluster }) {
        assert.deepEqual(rows(gate, 'x', 'tickets'), [])
        for (const [key, { status, endedMs }] of states(job)) {
          assert.ok(endedMs, `job/${key} is ${status}`)
          const notes = states(diary).get(key)?.notes ?? []
          const undone = notes.filter((text) => text.startsWith('-')).length
          assert.equal(new Set(notes).size, notes.length)
          assert.equal(undone, status === 'completed' ? 0 : notes.length / 2, `job/${key}`)
          const steps = await cluster.workflow(job, key).steps()
          assert.deepEqual(
            steps.filter(({ status }) => status === 'running'),
            [],
          )
        }
      },
    })
    assert.ok(level === 'cluster' || faults['evict-actors'])
  })
}
