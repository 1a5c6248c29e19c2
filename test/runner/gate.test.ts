/** Tests the gate's choice of tests, and the check of the tiers, with made-up tests and costs. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import { stagesOf } from './batches.ts'
import { checkTiers, type Repository } from './check.ts'
import { type Costs, estimateSeconds } from './costs.ts'
import {
  BUDGET_SECONDS,
  currentShare,
  describePlan,
  type GateInput,
  planGate,
  ROTATION_SHARES,
  SMOKE_TESTS,
  selectedBy,
} from './gate.ts'

const numbered = (count: number, name: (i: number) => string) =>
  Array.from({ length: count }, (_, i) => name(i))
const QUICK = 'test/base/bytes.test.ts'
const FILES = numbered(100, (i) => `test/${i % 2 ? 'cli' : 'cluster'}/a${i}.test.ts`)
const MUTANTS = numbered(200, (i) => `mutants/m${i}`)
const LONG = [...SMOKE_TESTS, ...FILES, ...MUTANTS]
const tests = [QUICK, ...LONG]
const costs = Object.fromEntries(
  tests.map((test, i) => [test, MUTANTS.includes(test) ? 20 : 20 + i]),
)

describe('the gate', () => {
  const AFFECTED = {
    everything: tests,
    raft: FILES.slice(90),
    iam: FILES.slice(60, 90),
    docs: [QUICK],
  }
  const plan = (changes: GateInput['changes'], share = 0) =>
    planGate({
      tests,
      costs,
      changes,
      share,
      affectedBy: (file) => AFFECTED[file as keyof typeof AFFECTED],
    })
  const missing = (wanted: readonly string[], changes: GateInput['changes']) => {
    const selected = selectedBy(plan(changes))
    return wanted.filter((test) => !selected.includes(test))
  }

  it('runs the smoke tests for every commit, and each other test once per rotation', () => {
    const plans = Array.from({ length: ROTATION_SHARES }, (_, i) => plan([], i))
    for (const { smoke } of plans) assert.deepEqual(smoke, SMOKE_TESTS)
    assert.deepEqual(
      plans.flatMap(({ rotation }) => rotation).sort(),
      [...FILES, ...MUTANTS].sort(),
    )
  })

  it('adds the tests of a small change, and no others', () => {
    const { changed, rotation, overBudget } = plan([['raft']])
    assert.deepEqual(
      changed,
      AFFECTED.raft.filter((test) => !rotation.includes(test)),
    )
    assert.deepEqual(overBudget, [])
  })

  it('fills its budget for a large change with files and mutants, and names every other test', () => {
    const large = plan([['everything']])
    assert.ok(large.seconds <= BUDGET_SECONDS && large.seconds > BUDGET_SECONDS - 10)
    assert.ok(estimateSeconds(selectedBy(large), costs) < large.seconds)
    for (const kind of [FILES, MUTANTS])
      assert.ok(large.changed.filter((test) => kind.includes(test)).length > 5)
    assert.deepEqual([...selectedBy(large), ...large.overBudget].sort(), LONG.toSorted())
    assert.deepEqual(
      describePlan(large, costs)
        .match(/(?<=^ {2}).*/gm)
        ?.sort(),
      LONG.toSorted(),
    )
  })

  it('prefers the tests of a specific file to those of a file that affects everything', () => {
    assert.deepEqual(missing(AFFECTED.raft, [['everything', 'raft']]), [])
    assert.deepEqual(missing(AFFECTED.raft, [['everything'], ['raft']]), [])
  })

  it('prefers the newest change, and does not count commits that affect no long test', () => {
    const changes = [...Array(20).fill(['docs']), ['raft'], ...Array(10).fill(['iam'])]
    assert.deepEqual(missing(AFFECTED.raft, changes), [])
    assert.notDeepEqual(missing(AFFECTED.iam, changes), [])
  })
})

describe('the shares of the rotation', () => {
  const plansOf = (costs: Costs) =>
    Array.from({ length: ROTATION_SHARES }, (_, share) =>
      planGate({ tests: Object.keys(costs), costs, share, changes: [], affectedBy: () => [] }),
    )
  const sharesOf = (costs: Costs) => plansOf(costs).map(({ rotation }) => rotation)

  it('differ from their average cost by at most one test, and mix the kinds of tests', () => {
    // A timed test runs alone, so it adds 60 seconds to a run where the other two kinds add 30 and 1.
    const kinds = [numbered(40, (i) => `test/cluster/t${i}.timed.test.ts`), FILES, MUTANTS]
    const mixed = Object.fromEntries(
      kinds.flat().map((test) => [test, MUTANTS.includes(test) ? 2 : 60]),
    )
    const average = estimateSeconds(kinds.flat(), mixed) / ROTATION_SHARES
    for (const share of sharesOf(mixed)) {
      assert.ok(Math.abs(estimateSeconds(share, mixed) - average) <= 60)
      assert.ok(kinds.every((kind) => kind.some((test) => share.includes(test))))
    }
  })

  it('include the tests that cost nothing', () => {
    const free = { ...Object.fromEntries(MUTANTS.map((test) => [test, 0])), 'mutants/costly': 1 }
    assert.equal(sharesOf(free).flat().length, MUTANTS.length + 1)
  })

  it('pass at most one test across each cut when a cheap test is added or measured again', () => {
    const before = sharesOf(costs)
    // No test costs less than 20 seconds, so a cut that moves by less cannot pass two of them.
    for (const changed of ['test/cli/new.test.ts', 'mutants/new', ...MUTANTS.slice(0, 3)]) {
      const after = sharesOf({ ...costs, [changed]: (costs[changed] ?? 0) + 19 })
      const moved = before.flatMap((share, i) => share.filter((test) => !after[i]?.includes(test)))
      assert.ok(moved.length < ROTATION_SHARES, `${changed} moved ${moved}`)
    }
  })

  it('are cut to the budget if they are too heavy', () => {
    const plans = plansOf({ ...costs, 'test/cli/huge.test.ts': 2 * BUDGET_SECONDS })
    for (const { seconds } of plans) assert.ok(seconds <= BUDGET_SECONDS)
    assert.deepEqual(
      plans.flatMap(({ overBudget }) => overBudget),
      ['test/cli/huge.test.ts'],
    )
  })
})

describe('the turn of a share', () => {
  const MINUTE = 60
  const HOUR = 60 * MINUTE
  /** Returns the share for a history whose commits are separated by these gaps, in seconds. */
  function shareAfter(gaps: readonly number[]): number {
    let time = 1_000_000_000
    return currentShare([0, ...gaps].map((gap) => (time += gap)))
  }
  const halfHours = (count: number): number[] => Array(count).fill(30 * MINUTE)

  it('lasts for three and a half hours of work, and comes again after all the others', () => {
    assert.equal(shareAfter([]), 0)
    assert.equal(shareAfter([...halfHours(6), 30 * MINUTE - 1]), 0)
    for (let turn = 1; turn <= 2 * ROTATION_SHARES; turn++)
      assert.equal(shareAfter(halfHours(7 * turn)), turn % ROTATION_SHARES)
  })

  it('counts a long pause as half an hour, and a step back in time as nothing', () => {
    assert.equal(shareAfter([...halfHours(5), 30 * MINUTE - 1, 100 * HOUR]), 0)
    assert.equal(shareAfter([...halfHours(6), 100 * HOUR]), 1)
    assert.equal(shareAfter([...halfHours(6), -HOUR]), 0)
    assert.equal(shareAfter([...halfHours(7), -HOUR]), 1)
  })

  it('is never skipped by submissions of up to three hours of work, whatever the pauses between them', () => {
    const submission = fc.record({
      pause: fc.integer({ min: -HOUR, max: 1000 * HOUR }),
      work: fc.integer({ min: 0, max: 3 * HOUR }),
      gapCount: fc.integer({ min: 1, max: 40 }),
    })
    fc.assert(
      fc.property(fc.array(submission, { maxLength: 40, size: 'max' }), (submissions) => {
        const gaps: number[] = []
        for (const { pause, work, gapCount } of submissions) {
          const previous = shareAfter(gaps)
          gaps.push(pause, ...Array(gapCount).fill(Math.floor(work / gapCount)))
          assert.ok([previous, (previous + 1) % ROTATION_SHARES].includes(shareAfter(gaps)))
        }
      }),
    )
  })
})

describe('the check of the tiers', () => {
  const valid: Repository = {
    files: [QUICK, 'src/net/frame.ts'],
    tests,
    costs: { normal: costs, full: costs },
    coveredBy: (test) => (test === QUICK ? [] : ['src/net']),
  }
  const first = FILES[0] as string
  const declaring =
    (changed: string, ...patterns: string[]) =>
    (test: string) =>
      test === changed ? patterns : valid.coveredBy(test)
  const costing = (load: string, test: string, seconds: number) => ({
    costs: { ...valid.costs, [load]: { ...costs, [test]: seconds } },
  })
  const CASES: Record<string, [Partial<Repository>, RegExp]> = {
    'a test in no tier': [
      { files: [...valid.files, 'sim/a.test.ts'] },
      /sim\/a.test.ts belongs to no tier/,
    ],
    'a missing smoke test': [
      { tests: tests.filter((test) => test !== SMOKE_TESTS[0]) },
      /smoke test .* does not exist/,
    ],
    'a long test that declares nothing': [
      { coveredBy: declaring(first) },
      /does not say what it covers/,
    ],
    'a misspelled declaration': [
      { coveredBy: declaring(first, 'src/ne') },
      /src\/ne, which is no feature/,
    ],
    'a folder that only a quick test covers': [
      { files: [...valid.files, 'src/new/a.ts'], coveredBy: declaring(QUICK, 'src/new') },
      /No test of real processes covers src\/new\/a.ts/,
    ],
    'a long test without a cost': [
      { tests: [...tests, 'test/cli/new.test.ts'] },
      /--record test\/cli\/new/,
    ],
    'quick tests that leave no time for changes': [
      costing('normal', QUICK, 4000),
      /The gate needs/,
    ],
    'a part that takes too long': [costing('full', first, 3000), /of the full tier needs/],
  }

  it('accepts a valid repository', () =>
    assert.deepEqual(checkTiers(valid), { problems: [], warnings: [] }))

  for (const [name, seconds, message] of [
    ['leaves too little time for changes', 2400, /share \d+ .* less time for recent changes\./],
    ['does not fit into the budget', 5000, /share \d+ .* leaves out test\/cluster\/a0.test.ts\./],
  ] as const) {
    it(`only warns about a share that ${name}`, () => {
      const { problems, warnings } = checkTiers({ ...valid, ...costing('normal', first, seconds) })
      assert.deepEqual(problems, [])
      assert.equal(warnings.length, 1)
      assert.match(warnings.join(), message)
    })
  }

  for (const [name, [change, message]] of Object.entries(CASES)) {
    it(`reports ${name}`, () => {
      const [problem = '', ...others] = checkTiers({ ...valid, ...change }).problems
      assert.match(problem, message)
      assert.deepEqual(others, [])
    })
  }
})

it('the runner starts the costliest files first, and runs those with time limits alone', () => {
  const [short, long, timed] = [
    'test/cli/a.test.ts',
    'test/cluster/b.test.ts',
    'test/cluster/c.timed.test.ts',
  ] as const
  assert.deepEqual(
    stagesOf(['mutants/a', 'mutants/b', timed, short, long], { [short]: 1, [long]: 9 }),
    [
      { lanes: 2, batches: [[long], [short]] },
      { lanes: 1, batches: [[timed]] },
      { lanes: 1, batches: [['mutants/a', 'mutants/b']] },
    ],
  )
})
