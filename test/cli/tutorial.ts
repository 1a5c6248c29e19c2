/**
 * Follows docs/tutorial.md with its own code and commands. Only the ports differ. `pack.test.ts`
 * runs it, so that the package is packed and installed once.
 */

import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import type { TestContext } from 'node:test'
import { pathToFileURL } from 'node:url'
import { chromium, type Page } from 'playwright-core'
import { Child, runProgram } from '../support/child.ts'
import { until } from '../support/cluster.ts'
import { codeBlocks, stepsOf } from '../support/guide.ts'
import { freePorts } from '../support/ports.ts'

export const CHROMIUM = '/usr/bin/chromium'
const PAGE = '../tutorial.md'
const WAIT_MS = 90_000
const NODES = ['n1', 'n2', 'n3']
const PORTS = [2379, 8081, 24791].flatMap((first) => NODES.map((_, i) => first + 100 * i))

export const STEPS = stepsOf(
  PAGE,
  'create',
  'dev',
  'order',
  'test',
  'testFixed',
  'start',
  'deploy',
  'buy',
  'kill',
  'rollback',
)

/**
 * A user's environment: no `CI`, which colours even a pipe, and none of this repository's
 * node_modules.
 */
export const USER_ENV = {
  CI: '',
  PATH: (process.env.PATH ?? '')
    .split(delimiter)
    .filter((folder) => !folder.includes('node_modules'))
    .join(delimiter),
  npm_config_prefer_offline: 'true',
  npm_config_audit: 'false',
}

/**
 * This limit only ends a command that hangs. Some commands install packages twice, which has taken
 * over 150 s on a slow machine.
 */
export const SHELL_TIMEOUT_MS = 480_000

/** Runs shell commands, asserts their exit code, and returns their standard output. */
export async function shell(cwd: string, commands: string, { code = 0, env = {} } = {}) {
  const options = { cwd, env: { ...USER_ENV, ...env }, timeoutMs: SHELL_TIMEOUT_MS }
  const result = await runProgram('sh', ['-ec', commands], options)
  assert.equal(result.code, code, `${commands}\n${result.stdout}${result.stderr}`)
  return result.stdout
}

/** In a pipe, the commands would print JSON. */
const inTerminal = (cwd: string, commands: string, env = {}): Promise<string> =>
  shell(cwd, 'script -qec "$COMMANDS" /dev/null', {
    env: {
      ...env,
      COMMANDS: `set -e\n${commands}`,
      SHELL: '/bin/sh',
      npm_config_progress: 'false',
    },
  })

const [SHOP, TEST, CUSTOMER] = codeBlocks(PAGE, 'ts')
const [IN_CENTS, FIX, IN_DOLLARS, RENAME] = codeBlocks(PAGE, 'diff')
const [REPORT, , REFUSAL] = codeBlocks(PAGE, 'text')

/** Ignores the numbers and the order's key, which change with the simulator. */
function assertExcerpt(output: string, excerpt = ''): void {
  const shape = (text: string) => text.replace(/\d+|ada|bob|eve/g, '').replace(/\s+/g, ' ')
  for (const part of excerpt.split(/[…\n]/))
    assert.ok(shape(output).includes(shape(part.trim())), `no "${part}" in ${output}`)
}

/** The first line of a block names its file. */
function write(project: string, block = ''): void {
  const [, name = ''] = /^\/\/ (\S+)\n/.exec(block) ?? assert.fail(`no file name in ${block}`)
  writeFileSync(join(project, name), `${block}\n`)
}

/** Replaces one line of the shop. */
function edit(project: string, diff = ''): void {
  const [removed, added] = diff.split('\n').map((line) => line.slice(1))
  const lines = readFileSync(join(project, 'actors.ts'), 'utf8').trimEnd().split('\n')
  assert.ok(lines.includes(removed ?? ''), `cannot apply ${diff}`)
  write(project, lines.map((line) => (line === removed ? added : line)).join('\n'))
}

function openTerminal(t: TestContext, cwd: string, commands: string): Child {
  const child = new Child('sh', ['-ec', commands], { cwd, env: USER_ENV, group: true })
  t.after(() => child.stop('SIGKILL'))
  return child
}

/** Waits until the output after the first `skipped` lines matches. */
const waitForOutput = (child: Child, pattern: RegExp, skipped = child.lines.length) =>
  until(
    WAIT_MS,
    () => `no ${pattern} after line ${skipped} of ${child.output}`,
    () => pattern.test(child.lines.slice(skipped).join('\n')),
  )

async function browse(url: string, use: (page: Page) => Promise<void>): Promise<void> {
  const browser = await chromium.launch({ executablePath: CHROMIUM })
  try {
    const page = await browser.newPage()
    const errors: Error[] = []
    page.on('pageerror', (error) => errors.push(error))
    page.setDefaultTimeout(WAIT_MS)
    await page.goto(url)
    await use(page)
    assert.deepEqual(errors, [])
  } finally {
    await browser.close()
  }
}

const shows = (page: Page, selector: string, hasText: string | RegExp): Promise<void> =>
  page.locator(selector, { hasText }).first().waitFor()

/** Runs `npm run dev` on free ports, until it serves `order`. */
async function startDev(t: TestContext, project: string, ...args: string[]) {
  const ports = await freePorts(3)
  const sets = ['client', 'http', 'links'].map((name, i) => `--set ${name}.port=${ports[i]}`)
  const dev = openTerminal(t, project, `${STEPS.dev} -- ${[...args, ...sets].join(' ')}`)
  await waitForOutput(dev, /running order/)
  return { dev, env: { PLASMA_ENDPOINTS: `127.0.0.1:${ports[0]}` } }
}

export async function develop(t: TestContext, project: string): Promise<void> {
  write(project, SHOP)
  const { dev, env } = await startDev(t, project)
  assert.match(await inTerminal(project, STEPS.order, env), /ada running.*items\/1\/take/s)
  edit(project, IN_CENTS)
  await waitForOutput(dev, /running order/)

  await browse(`http://${env.PLASMA_ENDPOINTS}/console`, async (page) => {
    await page.getByRole('link', { name: 'Runs', exact: true }).click()
    await page.getByRole('link', { name: 'ada', exact: true }).click()
    await shows(page, '#run', 'approval/given')
    await page.selectOption('#handler', 'approve')
    await page.getByRole('button', { name: 'Signal', exact: true }).click()
    await shows(page, '#run', '"paid 1500 cents"')
  })
  await waitForOutput(dev, /^charged 1500 cents/m, 0)
  await dev.stop('SIGINT')
}

export async function findAndFixBug(t: TestContext, project: string): Promise<void> {
  write(project, TEST)
  const report = await shell(project, STEPS.test, { code: 1 })
  assertExcerpt(report, REPORT)
  assert.doesNotMatch(report, /node_modules|dist\//)
  const printed = (label: string): string =>
    new RegExp(`^ *${label}: (.+)`, 'm').exec(report)?.[1] ?? assert.fail(report)

  await browse(pathToFileURL(join(project, printed('diagram'))).href, async (page) => {
    await shows(page, '#violations', /is failed; charges: 1/)
    await shows(page, '#process', /effect charge.*order\//)
    await shows(page, '#detail code', /^putBack/)
    await shows(page, '#state .changed', /sold.*1.*0/)
    await page.keyboard.press('ArrowLeft')
    await shows(page, '#detail', 'step "charge" fails')
    await shows(page, '#state td', /^1$/)
  })

  const story = (text: string) => /violations:.*replay:/s.exec(text)?.[0] ?? assert.fail(text)
  assert.equal(story(await shell(project, printed('replay'), { code: 1 })), story(report))

  const [port] = await freePorts(1)
  const debug = openTerminal(t, project, printed('debug').replace(' inspect ', `$&--port=${port} `))
  await waitForOutput(debug, /Break on start/)
  debug.process.stdin?.write("sb('actors.ts', 35)\n")
  await waitForOutput(debug, /not loaded yet/)
  // The replay also stops before each handler.
  for (let stops = 0; stops < 2; stops++) {
    debug.process.stdin?.write('c\n')
    await waitForOutput(debug, /break in /)
  }
  await waitForOutput(debug, /break in \S*actors\.ts:35.*^> ?35 +yield\* flow\.all/ms, 0)
  debug.process.stdin?.write('.exit\n')
  await debug.exit

  edit(project, FIX)
  // For the type check.
  write(project, CUSTOMER)
  assert.match(await shell(project, STEPS.testFixed), /pass 1/)
}

export async function deployUnderLoad(t: TestContext, project: string): Promise<void> {
  const ports = await freePorts(PORTS.length)
  for (const file of ['buy.ts', 'package.json', ...NODES.map((node) => `cluster/${node}.yaml`)]) {
    const path = join(project, file)
    const text = readFileSync(path, 'utf8').replace(/\b\d{4,5}\b/g, (found) =>
      String(ports[PORTS.indexOf(Number(found))] ?? found),
    )
    writeFileSync(path, text)
  }
  const cluster = openTerminal(t, project, STEPS.start)
  for (const node of NODES) {
    await cluster.waitForLine(new RegExp(`"node":"${node}".*"msg":"ready"`), WAIT_MS)
  }
  assert.match(await inTerminal(project, STEPS.deploy), /deployment 1 is current/)
  const customer = openTerminal(t, project, STEPS.buy)
  await waitForOutput(customer, /cents/)

  await shell(project, STEPS.kill)
  edit(project, IN_DOLLARS)
  assert.match(
    await inTerminal(project, STEPS.deploy),
    /n2 is down, and will load it when it returns/,
  )
  await waitForOutput(customer, /dollars/)

  const env = { PLASMA_ENDPOINTS: `127.0.0.1:${ports[0]}` }
  const output = await inTerminal(project, STEPS.rollback, env)
  assert.match(output, /actors\.ts.*actors\.ts.*deployment 3 is current/s)
  await waitForOutput(customer, /cents/)

  assert.ok(customer.isRunning, customer.output)
  for (const [i, line] of customer.lines.entries()) {
    const expected = `^order ${i + 1}: paid (250 cents|2.5 dollars), ${i + 1} sold$`
    assert.match(line, new RegExp(expected), customer.output)
  }

  await customer.stop('SIGKILL')
  await shell(project, STEPS.order, { env })
  edit(project, RENAME)
  assertExcerpt(await shell(project, `${STEPS.deploy} 2>&1`, { code: 1 }), REFUSAL)
}
