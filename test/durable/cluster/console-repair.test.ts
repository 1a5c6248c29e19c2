/**
 * An operator repairs a bad deployment in the console, as the guide says, on three nodes. Every
 * view is also opened at the width of a phone. `PLASMA_SCREENSHOTS` names a directory for pictures
 * of them, and `PLASMA_REPAIR_ORDERS` is a multiple of 100.
 */

// @covers console src/durable/api/{overview,pages,repairs}.ts

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { chromium, type Page } from 'playwright-core'
import { connect } from '../../../src/client/connect.ts'
import { TestCluster } from '../../support/cluster.ts'
import { unlessInstalled } from '../../support/etcd.ts'
import { CHROMIUM, press, shows } from '../../support/pages.ts'
import { IS_FULL_TIER } from '../../support/tier.ts'
import { CARD, Shop, WAIT_MS } from '../support/repair-shop.ts'

const ORDERS = Number(process.env.PLASMA_REPAIR_ORDERS ?? (IS_FULL_TIER ? 300 : 200))
const HIT = ORDERS / 10
const SCREENS = { phone: { width: 390, height: 844 }, laptop: { width: 1280, height: 800 } }

/** No view may be wider than the screen, or show an omitted member or an internal name. */
async function look(page: Page, name: string): Promise<void> {
  const directory = process.env.PLASMA_SCREENSHOTS
  for (const [screen, size] of Object.entries(SCREENS)) {
    await page.setViewportSize(size)
    await page.waitForFunction(`document.documentElement.scrollWidth <= ${size.width}`)
    if (directory)
      await page.screenshot({ path: join(directory, `${name}-${screen}.png`), fullPage: true })
  }
  assert.ok(!(await page.content()).includes(CARD), `${name} shows the card`)
  assert.doesNotMatch(
    await page.locator('body').ariaSnapshot(),
    /ran-work|inputHash|\$deferred|plasma-bulk/,
  )
}

async function actOnAll(page: Page, action: string, button: string): Promise<void> {
  await page.selectOption('[name=action]', action)
  await press(page, 'Review')
  await page.getByRole('button', { name: button }).waitFor()
  await look(page, action)
  await press(page, button)
  await shows(page, '#jobs tbody tr:first-child', new RegExp(`^${action} order.*done`))
}

/**
 * Checks that the page forgets a job that leaves the list: when the job reappears, the page must
 * fetch its status again.
 */
async function checkForgetsUnlistedJobs(page: Page): Promise<void> {
  const list = /kinds\/plasma-bulk\/actors/
  await page.route(list, (route) => route.fulfill({ json: { keys: [] } }))
  await page.locator('#jobs').getByText('replay ledger').waitFor({ state: 'detached' })
  await Promise.all([page.waitForRequest(/actors\/plasma-bulk\/.*\/status/), page.unroute(list)])
}

/**
 * Focuses a link of the overview, and checks that the link keeps the focus when a warning appears
 * above it. Otherwise the Enter key would open the warning.
 */
async function checkKeepsFocus(page: Page, name: string): Promise<void> {
  await page.getByRole('link', { name, exact: true }).focus()
  await page.route(/\/cluster$/, async (route) => {
    const report = await (await route.fetch()).json()
    const warning = { severity: 'warning', subject: 'n1', text: 'a late warning', fix: '' }
    // With two warnings the list grows, even if the warning of the paused effect ends just now.
    report.tolerance.findings.push(warning, warning)
    await route.fulfill({ json: report })
  })
  await shows(page, '#attention', 'a late warning')
  assert.equal(await page.locator(':focus').textContent(), name)
  await page.unrouteAll({ behavior: 'wait' })
}

/**
 * Focuses the Stop button of a job, and checks that the button keeps the focus when a newer job
 * appears above it. Otherwise the Enter key would stop the wrong job.
 */
async function checkRowKeepsFocus(page: Page): Promise<void> {
  const keys = ['2/older/order']
  const counts = { found: 1, applied: 0, skipped: 0, failed: 0 }
  const status = { phase: 'running', author: '', startedMs: 1, ...counts }
  await page.route(/kinds\/plasma-bulk\/actors/, (route) => route.fulfill({ json: { keys } }))
  await page.route(/actors\/plasma-bulk\/.*\/status/, (route) => route.fulfill({ json: status }))
  await page.locator('#jobs tr', { hasText: 'older order' }).getByRole('button').focus()
  keys.unshift('1/newer/order')
  await shows(page, '#jobs tbody tr:first-child', 'newer order')
  assert.match((await page.locator('#jobs tr:has(:focus)').textContent()) ?? '', /older order/)
  await page.unrouteAll({ behavior: 'wait' })
}

test('every order is finished from the console', { skip: unlessInstalled(CHROMIUM) }, async (t) => {
  const cluster = await TestCluster.start({ sets: ['shards=0', 'userThreads=1'] })
  const client = connect({ endpoints: cluster.endpoints, timeoutMs: WAIT_MS })
  const shop = new Shop(cluster, client)
  const browser = await chromium.launch({ executablePath: CHROMIUM, args: ['--no-proxy-server'] })
  t.after(async () => {
    await browser.close()
    client.close()
    shop.close()
    await cluster.stop()
  })
  await shop.deploy('broken')
  await shop.place('o', ORDERS)
  await shop.settles({ completed: ORDERS - 2 * HIT, parked: HIT, failed: HIT })
  const page = await browser.newPage()
  const errors: Error[] = []
  page.setDefaultTimeout(WAIT_MS / 6)
  page.on('pageerror', (error) => errors.push(error))

  // Notice it, and pause.
  await page.goto(`http://${cluster.endpoints[0]}/console`)
  for (const text of [
    `${HIT} parked runs`,
    `${HIT} failed runs`,
    `${ORDERS / 100} dead letters in ledger`,
  ])
    await shows(page, '#attention', text)
  await shows(page, '#errors tr', `charge: declined: the card of o-N is declined`)
  await look(page, 'overview')
  await press(page, 'Effects and queues', 'link')
  await press(page, 'Pause charge')
  await shows(page, '#paused', 'the effect charge')
  await look(page, 'effects')
  await shop.place('late', 1)
  await page.goto(`http://${cluster.endpoints[0]}/console#kind=order&key=late-0`)
  await shows(page, '#run', /waits for charge\s*paused/)

  // Find the cause.
  await press(page, 'Overview', 'link')
  await press(page, `${HIT} parked runs`, 'link')
  await shows(page, '#errors', 'the receipt N has no total')
  await shows(page, '#statuses', `failed ${HIT}`)
  await look(page, 'runs')
  await page.fill('[name="by-customer"]', 'c0')
  await press(page, 'Search')
  await page.reload()
  await shows(page, '#statuses [aria-current]', `parked ${Math.ceil(HIT / 3)}`)
  await page.locator('#runs tbody a').first().click()
  await shows(page, '#run', /parked.*has no total.*repair-actors\.ts:\d+/s)
  await look(page, 'parked')

  await shop.deploy('fixed')
  await press(page, 'Deployments', 'link')
  await shows(page, '#deployments tbody tr:first-child', /current.*fixed\.ts/)
  await look(page, 'deployments')
  await press(page, 'Effects and queues', 'link')
  await press(page, 'Resume charge')
  await page.locator('#paused').waitFor({ state: 'detached' })

  // Try it on one, and then on all.
  await page.goto(`http://${cluster.endpoints[0]}/console#kind=order&key=o-5`)
  await shows(page, '#history summary', /compensation.*refund/)
  await page.selectOption('[name=from]', 'charge')
  const boxes = await page.locator('#retry').getByLabel('deposit', { exact: true }).all()
  for (const box of boxes) await box.check()
  await press(page, 'Preview')
  await shows(page, '#retry .error', /deposit.* cannot be in both/)
  await boxes.at(-1)?.uncheck()
  await press(page, 'Preview')
  await shows(page, '#retry table', /deposit.*undone.*new.*charge/)
  await look(page, 'failed')
  await press(page, 'Retry')
  await shows(page, '#run .badge', 'completed')
  await shows(page, '#history summary', /superseded.*charge/)
  await look(page, 'retried')
  await press(page, 'Overview', 'link')
  await press(page, 'charge: declined: the card of o-N is declined', 'link')
  await page.locator('#runs [type=checkbox]').first().check()
  await actOnAll(page, 'retry', 'Retry 1 run')
  await page.goBack()
  await actOnAll(page, 'retry', `Retry ${HIT - 2} runs`)
  // The parked ones go on with their next attempts.
  await shop.settles({ completed: ORDERS + 1 })
  await press(page, 'Overview', 'link')
  await checkKeepsFocus(page, `${ORDERS / 100} dead letters in ledger`)
  await page.keyboard.press('Enter')
  await page.locator('#keys a').first().click()
  await shows(page, '#dead-letters', 'the book is closed')
  await look(page, 'dead-letters')
  page.once('dialog', (dialog) => dialog.accept())
  await press(page, 'Replay all')
  await shows(page, '#jobs tbody tr:first-child', /^replay ledger.*done/)
  await look(page, 'jobs')
  await checkForgetsUnlistedJobs(page)
  await checkRowKeepsFocus(page)
  await press(page, 'Overview', 'link')
  await shows(page, '#title', 'Nothing needs attention')
  shop.assertPaid('o', ORDERS)

  // The other views, and the links between a parent and its child.
  await client.actors.call('daily', 'report', 'set', { everyMs: 86_400_000 })
  await press(page, 'Schedules', 'link')
  await press(page, 'Trigger')
  await shows(page, '#schedules', /daily\/report.*completed/)
  await look(page, 'schedules')
  await page.goto(`http://${cluster.endpoints[0]}/console#view=runs&kind=day`)
  await page.locator('#runs tbody a').first().click()
  await page.locator('#children a').click()
  await shows(page, '#run', /Child of day\//)
  await client.actors.pause({ scope: 'effect', name: 'charge' })
  await client.actors.call('day', 'held', 'start')
  await page.goto(`http://${cluster.endpoints[0]}/console#kind=day&key=held`)
  await shows(page, '#run .awaited', /order\/.*waits for charge\s*paused/s)
  await look(page, 'parent')
  await press(page, 'Cluster', 'link')
  await shows(page, '#source', 'updated')
  await look(page, 'cluster')
  await cluster.kill(2)
  await press(page, 'Overview', 'link')
  await shows(page, '#attention', 'n3')
  assert.deepEqual(errors, [])
})
