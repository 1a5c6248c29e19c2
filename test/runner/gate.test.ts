/** Tests the gate's choice of tests, and the check of the tiers, with made-up tests and costs. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { stagesOf } from './batches.ts'
import { checkTiers, type Repository } from './check.ts'
import { estimateSeconds } from './costs.ts'
import {
  BUDGET_SECONDS,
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
  const plan = (changes: GateInput['changes'], commitCount = 0) =>
    planGate({
      tests,
      costs,
      changes,
      commitCount,
      affectedBy: (file) => AFFECTED[file as keyof typeof AFFECTED],
    })
  const missing = (wanted: readonly string[], changes: GateInput['changes']) => {
    const selected = selectedBy(plan(changes))
    return wanted.filter((test) => !selected.includes(test))
  }

  it('runs the smoke tests for every commit, and each other test once per rotation', () => {
    const plans = Array.from({ length: ROTATION_SHARES }, (_, i) => plan([], 1234 + i))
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
      costing('normal', QUICK, 3000),
      /The gate needs/,
    ],
    'a test that no share of the rotation has time for': [
      costing('normal', first, 3000),
      /The gate needs/,
    ],
    'a part that takes too long': [costing('full', first, 3000), /of the full tier needs/],
  }

  it('accepts a valid repository', () => assert.deepEqual(checkTiers(valid), []))

  for (const [name, [change, message]] of Object.entries(CASES)) {
    it(`reports ${name}`, () => {
      const [problem = '', ...others] = checkTiers({ ...valid, ...change })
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
