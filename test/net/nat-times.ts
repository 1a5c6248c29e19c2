/**
 * Measures, as root, the throughput of direct and relayed links and the time to reconnect:
 * `node test/net/nat-times.ts`.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { Lab, type Shape } from '../support/lab.ts'
import { type LabNode, linked, startLabNodes } from './lab-nodes.ts'

const RUN_MS = 4_000

async function inLab(body: (lab: Lab) => Promise<void>): Promise<void> {
  const lab = await Lab.create()
  await body(lab).finally(() => lab.close())
}

async function timeOutage(what: string, a: LabNode, b: LabNode, cause: () => Promise<unknown>) {
  const downs = a.state?.downs ?? 0
  const startMs = performance.now()
  await cause()
  await a.until('the outage', (state) => state.downs > downs)
  await a.hears(b, 1)
  console.log(`${what}: ${((performance.now() - startMs) / 1000).toFixed(1)} s`)
}

for (const shape of [{}, { rttMs: 20, mbit: 50 }] satisfies Shape[]) {
  for (const path of ['direct', 'relayed'] as const) {
    await inLab(async (lab) => {
      const [server, a, b] = await startLabNodes(lab, ['public', 'symmetric', 'symmetric'])
      const to = path === 'direct' ? server : b
      await lab.shape(shape)
      await linked(a, to, path)
      a.command({ flood: to.name })
      await sleep(1_000)
      const before = to.state?.bulkBytes ?? 0
      await sleep(RUN_MS)
      const rate = ((to.state?.bulkBytes ?? 0) - before) / RUN_MS / 1000
      const delay = `slowest heartbeat ${to.state?.maxDelayMs} ms`
      console.log(`${path} ${JSON.stringify(shape)}: ${rate.toFixed(1)} MB/s, ${delay}`)
    })
  }
}

for (const [kind, path] of [
  ['port-changing', 'punched'],
  ['symmetric', 'relayed'],
] as const) {
  await inLab(async (lab) => {
    const [first, second, a, b] = await startLabNodes(lab, ['public', 'public', kind, kind])
    await linked(a, b, path)
    await timeOutage(`address change, ${path}`, a, b, () => b.host.changeAddress())
    if (path !== 'relayed') return
    await sleep(RUN_MS)
    const relay = a.linkTo(b)?.relay === first.name ? first : second
    await timeOutage('loss of the relay', a, b, async () => {
      await relay.child.stop('SIGKILL')
      await a.until('the end of the link', () => a.linkTo(b)?.relay !== relay.name)
    })
  })
}
