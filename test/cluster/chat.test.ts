/** examples/chat on three real nodes: the commands of the HTTP guide, and its page in Chromium. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { build } from 'esbuild'
import { chromium, type Page } from 'playwright-core'
import type { room as chatRoom } from '../../examples/chat/chat.ts'
import { connect } from '../../src/client/browser/index.ts'
import { runProgram } from '../support/child.ts'
import { SHORT_TICKS, TestCluster, until } from '../support/cluster.ts'
import { unlessInstalled } from '../support/etcd.ts'
import { stepsOf } from '../support/guide.ts'

const CHROMIUM = '/usr/bin/chromium'
const ROOT = join(import.meta.dirname, '../..')
const WAIT_MS = 90_000
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8')

const { outputFiles } = await build({
  entryPoints: [join(ROOT, 'src/client/browser/index.ts')],
  bundle: true,
  format: 'esm',
  write: false,
})

const FILES: Readonly<Record<string, string>> = {
  '/': read('examples/chat/index.html'),
  '/page.js': read('examples/chat/page.js'),
  '/plasma.js': outputFiles[0]?.text ?? '',
}

/** Runs in a page. Resolves when the page can send the next message. */
const SEND = `(text) => new Promise((resolve) => {
  const [form] = document.forms
  const button = form.querySelector('button')
  form.text.value = text
  button.click()
  const observer = new MutationObserver(() => resolve(observer.disconnect()))
  observer.observe(button, { attributes: true })
})`

const shownOn = (page: Page): Promise<string[]> => page.locator('li').allTextContents()

describe('the chat', { timeout: 300_000 }, () => {
  const site = createServer(({ url = '' }, response) => {
    const [path = ''] = url.split('?')
    response.setHeader('content-type', path.endsWith('.js') ? 'text/javascript' : 'text/html')
    response.end(FILES[path])
  })
  let origin: string
  let cluster: TestCluster
  before(async () => {
    await once(site.listen(0, '127.0.0.1'), 'listening')
    origin = `http://127.0.0.1:${(site.address() as AddressInfo).port}`
    const actors = `actors=["${ROOT}/examples/chat/chat.ts"]`
    const sets = ['shards=0', SHORT_TICKS, actors, `client.allowedOrigins=[${origin}]`]
    cluster = await TestCluster.start({ nodes: 3, sets })
    const join = `http://${cluster.endpoints[0]}/v1/actors/room/first/join`
    await until(
      WAIT_MS,
      () => 'a call',
      async () => (await fetch(join, { method: 'POST' })).ok,
    )
  })
  after(async () => {
    site.close().closeAllConnections()
    await cluster?.stop()
  })

  it('the commands of the guide work', { skip: unlessInstalled('/usr/bin/curl') }, async () => {
    const steps = stepsOf('http.md', 'call', 'repeat', 'events', 'openapi')
    async function run(commands: string): Promise<string> {
      const local = commands.replaceAll('127.0.0.1:2379', `${cluster.endpoints[0]}`)
      return (await runProgram('sh', ['-c', local])).stdout
    }
    const { messages, lastEvent } = JSON.parse(await run(steps.call))
    assert.deepEqual([messages[0].text, lastEvent], ['hello', 1])
    assert.equal(await run(steps.repeat), '')
    const events = /^id: 0\n\nid: 1\nevent: said\ndata: .*"hello".*\n\nid: 2\n.*\n.*"passed".*\n\n$/
    assert.match(await run(steps.events), events)
    assert.ok(JSON.parse(await run(steps.openapi)).paths['/v1/actors/room/{key}/say'])
  })

  it('two pages see every message once and in order while nodes are killed', {
    skip: unlessInstalled(CHROMIUM),
  }, async (t) => {
    const browser = await chromium.launch({ executablePath: CHROMIUM })
    t.after(() => browser.close())
    const context = await browser.newContext()
    const urls = cluster.endpoints.map((endpoint) => `http://${endpoint}`)
    const users = await Promise.all(
      ['ada', 'bob'].map(async (name, i) => {
        const page = await context.newPage()
        page.setDefaultTimeout(WAIT_MS)
        await page.goto(`${origin}/?room=a/b&endpoints=${i === 0 ? urls : urls.toReversed()}`)
        await page.fill('[name=author]', name)
        await page.waitForSelector('button:enabled')
        return { name, page, sent: [] as string[] }
      }),
    )

    let isDone = false
    let isStarting = false
    const talking = users.map(async ({ name, page, sent }) => {
      while (!isDone) {
        await page.evaluate(`(${SEND})('<b>${sent.length}')`)
        sent.push(`${name}: <b>${sent.length}`)
        // A starting node needs the CPU.
        if (isStarting) await sleep(300)
      }
    })
    async function progress(): Promise<void> {
      const goals = users.map(({ sent }) => sent.length + 3)
      const isReached = () => users.every(({ sent }, i) => sent.length >= Number(goals[i]))
      await until(WAIT_MS, () => 'more messages', isReached)
    }
    try {
      for (const node of [0, 2, 1]) {
        await progress()
        await cluster.kill(node)
        await progress()
        isStarting = true
        await cluster.startNode(node)
        isStarting = false
      }
    } finally {
      isDone = true
      await Promise.all(talking)
    }

    const total = users.flatMap(({ sent }) => sent).length
    const views: string[][] = []
    for (const { page } of users) {
      assert.equal(await page.textContent('[role=status]'), '')
      await until(
        WAIT_MS,
        () => 'all messages',
        async () => (await shownOn(page)).length >= total,
      )
      views.push(await shownOn(page))
    }
    const [shown = [], other] = views
    assert.deepEqual(other, shown)
    assert.equal(shown.length, total)
    for (const { name, sent } of users) {
      assert.deepEqual(
        shown.filter((line) => line.startsWith(name)),
        sent,
      )
    }

    // A standard EventSource reads the error, and then stops.
    const told = await users[0]?.page.evaluate(`new Promise((resolve) => {
      const source = new EventSource('${urls[0]}/v1/actors/room/a/b/events?after=${total + 1}')
      const codes = []
      source.addEventListener('$error', ({ data }) => codes.push(JSON.parse(data).code))
      source.onerror = () => source.readyState === EventSource.CLOSED && resolve(codes.at(-1))
    })`)
    assert.equal(told, 'fell-behind')

    // From another site, not even a request that needs no preflight reaches the room.
    const room = `${urls[0]}/v1/actors/room/a/b`
    const request = { method: 'POST', mode: 'no-cors', body: '{"name":"x","text":"x"}' }
    const [page] = context.pages()
    await page?.goto(`${origin.replace('127.0.0.1', 'localhost')}/blank`)
    await page?.evaluate(`fetch('${room}/say', ${JSON.stringify(request)}).then(() => {})`)
    const client = connect({ endpoints: urls, timeoutMs: WAIT_MS })
    assert.equal((await client.actor<typeof chatRoom>('room', 'a/b').join()).lastEvent, total)
  })
})
