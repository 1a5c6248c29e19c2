/** Builds the documentation site, and reads it in Chromium. */

// @covers site *.md docs

import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { chromium } from 'playwright-core'
import { Child, runProgram } from '../support/child.ts'
import { unlessInstalled } from '../support/etcd.ts'
import { CHROMIUM, shows } from '../support/pages.ts'
import { freePorts } from '../support/ports.ts'
import { ROOT } from './examples.ts'

const SITE = join(ROOT, 'site')
const SCREENS = { phone: { width: 390, height: 844 }, laptop: { width: 1366, height: 768 } }

const diagramsIn = (page: string): number =>
  readFileSync(join(SITE, 'pages', page), 'utf8').match(/^```mermaid$/gm)?.length ?? 0

test('the site draws its diagrams, fits a phone, and finds the API', {
  skip: unlessInstalled(CHROMIUM),
}, async (t) => {
  const built = await runProgram('npm', ['run', 'docs:build'], { cwd: ROOT, timeoutMs: 900_000 })
  assert.equal(built.code, 0, built.stdout + built.stderr)
  const [port] = await freePorts(1)
  const server = new Child('npm', ['run', 'serve', '--', '--port', `${port}`], {
    cwd: SITE,
    group: true,
  })
  t.after(() => server.stop('SIGKILL'))
  await server.waitForLine(/http:/, 60_000)
  const browser = await chromium.launch({ executablePath: CHROMIUM, args: ['--no-proxy-server'] })
  t.after(() => browser.close())
  const page = await browser.newPage()
  const errors: Error[] = []
  page.on('pageerror', (error) => errors.push(error))
  page.setDefaultTimeout(60_000)

  const drawn = globSync('**/*.md', { cwd: join(SITE, 'pages') }).filter(diagramsIn)
  assert.ok(drawn.includes('docs/concepts/cluster.md'))
  for (const path of ['index.md', 'api/workflows/interfaces/Flow.md', ...drawn]) {
    await page.goto(`http://127.0.0.1:${port}/${path.replace(/md$/, 'html')}`)
    await page.waitForFunction(
      `document.querySelectorAll('.diagram > svg').length === ${diagramsIn(path)}`,
    )
    for (const size of Object.values(SCREENS)) {
      await page.setViewportSize(size)
      await page.waitForFunction(`document.documentElement.scrollWidth <= ${size.width}`)
    }
  }

  await page.getByRole('button', { name: 'Search' }).click()
  await page.locator('#localsearch-input').fill('defineLimiter')
  await page.locator('.result[href*="functions/defineLimiter"]').first().click()
  await shows(page, 'h1', 'defineLimiter')
  assert.deepEqual(errors, [])
})
