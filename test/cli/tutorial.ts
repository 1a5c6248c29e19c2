/**
 * Follows docs/tutorial.md with its own code and commands. Only the ports differ. `pack.test.ts` runs it, so that
 * the package is packed and installed once.
 */

import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import type { TestContext } from 'node:test'
import { Child, runProgram } from '../support/child.ts'
import { until } from '../support/cluster.ts'
import { codeBlocks, stepsOf } from '../support/guide.ts'
import { freePorts } from '../support/ports.ts'

const PAGE = '../tutorial.md'
const WAIT_MS = 90_000
const NODES = ['n1', 'n2', 'n3']
const PORTS = [2379, 8081, 24791].flatMap((first) => NODES.map((_, i) => first + 100 * i))

export const STEPS = stepsOf(
  PAGE,
  'install',
  'create',
  'test',
  'replay',
  'testFixed',
  'start',
  'deposit',
  'pay',
  'killOne',
  'killRest',
  'inspect',
)

/** A user's environment: the PATH does not have this repository's node_modules. */
export const USER_ENV = {
  PATH: (process.env.PATH ?? '')
    .split(delimiter)
    .filter((folder) => !folder.includes('node_modules'))
    .join(delimiter),
  npm_config_prefer_offline: 'true',
  npm_config_audit: 'false',
}

/** Runs shell commands, asserts their exit code, and returns their standard output. */
export async function shell(cwd: string, commands: string, { code = 0, env = {} } = {}) {
  const options = { cwd, env: { ...USER_ENV, ...env }, timeoutMs: 150_000 }
  const result = await runProgram('sh', ['-ec', commands], options)
  assert.equal(result.code, code, `${commands}\n${result.stdout}${result.stderr}`)
  return result.stdout
}

const FILES = codeBlocks(PAGE, 'ts')
const BUGGY = FILES.slice(0, 3)
const FIXED = FILES.slice(3)

/** The first line of each block names its file. */
function writeFiles(project: string, blocks: readonly string[]): void {
  for (const block of blocks) {
    const [, name = ''] = /^\/\/ (\S+)\n/.exec(block) ?? assert.fail(`no file name in ${block}`)
    writeFileSync(join(project, name), `${block}\n`)
  }
}

export async function findAndFixBug(project: string): Promise<void> {
  writeFiles(project, BUGGY)
  await shell(project, 'npm run check')
  const report = await shell(project, STEPS.test, { code: 1 })
  // Numbers, plurals and the failing call change with the simulated code.
  const shape = (text: string) =>
    text.replace(/\d+|ada|bob|withdraw|deposit|s\b/g, '').replace(/ +/g, ' ')
  for (const line of codeBlocks(PAGE, 'text')[0]?.split('\n') ?? []) {
    const [start = ''] = line.trim().split('…')
    assert.ok(shape(report).includes(shape(start)), `no "${start}" in ${report}`)
  }
  const [, diagram = ''] = /diagram: (\S+)/.exec(report) ?? []
  assert.match(readFileSync(join(project, diagram), 'utf8'), /^<!doctype html>/i)

  assert.ok(report.includes(`replay: ${STEPS.replay}\n`), report)
  const violation = (text: string) => /check \(.*the bank holds \d+/.exec(text)?.[0]
  const replayed = await shell(project, STEPS.replay, { code: 1 })
  assert.equal(violation(replayed), violation(report))

  writeFiles(project, FIXED)
  assert.match(await shell(project, STEPS.testFixed), /pass 1/)
}

export async function payThroughKills(t: TestContext, project: string): Promise<void> {
  const ports = await freePorts(PORTS.length)
  for (const file of ['pay.ts', ...NODES.map((node) => `cluster/${node}.yaml`)]) {
    const path = join(project, file)
    const text = readFileSync(path, 'utf8').replace(/\b\d{4,5}\b/g, (found) =>
      String(ports[PORTS.indexOf(Number(found))] ?? found),
    )
    writeFileSync(path, text)
  }
  const env = { PLASMA_ENDPOINTS: `127.0.0.1:${ports[0]}` }
  const openTerminal = (commands: string): Child => {
    const child = new Child('sh', ['-ec', commands], { cwd: project, env: USER_ENV, group: true })
    t.after(() => child.stop('SIGKILL'))
    return child
  }
  const startCluster = async (): Promise<Child> => {
    const child = openTerminal(STEPS.start)
    for (const node of NODES) {
      await child.waitForLine(new RegExp(`"node":"${node}".*"msg":"ready"`), WAIT_MS)
    }
    return child
  }

  const cluster = await startCluster()
  await shell(project, STEPS.deposit, { env })
  const payer = openTerminal(STEPS.pay)
  // The next line may count payments that were made earlier.
  const waitForPayments = (count = payer.lines.length + 2) =>
    until(
      WAIT_MS,
      () => payer.output,
      () => payer.lines.length >= count,
    )
  await waitForPayments()
  await shell(project, STEPS.killOne)
  await waitForPayments()
  await shell(project, STEPS.killRest)
  await cluster.exit
  await startCluster()
  await waitForPayments()
  payer.process.stdin?.write('\n')
  const paid = Number(/\d+/.exec(await payer.waitForLine(/^paid \d+ in total$/, WAIT_MS)))
  assert.equal((await payer.exit).code, 0, payer.output)

  // The last deposit may still be on its way.
  let balances: number[] = []
  await until(
    WAIT_MS,
    () => `paid ${paid}, but the balances are ${balances}`,
    async () => {
      const lines = (await shell(project, STEPS.inspect, { env })).trim().split('\n')
      balances = lines.map((line) => JSON.parse(line).state.balance)
      return (balances[1] ?? 0) >= paid
    },
  )
  t.diagnostic(`paid ${paid}`)
  assert.deepEqual(balances, [1_000_000 - paid, paid])
}
