/** The commands of etcdctl that keep running, generate load, or need no server. */

import type { Child } from '../../support/child.ts'
import { until } from '../../support/cluster.ts'
import { ctl, custom, masked, type Step, type StepContext } from '../steps.ts'

const TIMEOUT_MS = 30_000
const LEASE_ID = /\/[\da-f]{12,16}$/gm

function untilKeys({ raw }: StepContext, prefix: string, isMet: (count: number) => boolean) {
  const request = { key: prefix, range_end: `${prefix}\xff`, count_only: true }
  return until(
    TIMEOUT_MS,
    () => `the number of keys under ${prefix} does not meet ${isMet}`,
    async () => {
      const response = (await raw.call('KV/Range', request, {})) as { count?: string }
      return isMet(Number(response.count ?? 0))
    },
  )
}

async function interrupt(child: Child): Promise<string> {
  const { code } = await child.stop('SIGINT')
  return `exit ${code}\n${child.output}`
}

/** Starts two commands that compete for `name`. The second wins when the first is interrupted. */
const handOver = (name: string, first: string, second: string): Step =>
  custom(`etcdctl ${first}, then ${second}`, async (context) => {
    const holder = context.spawn(first.split(' '))
    await holder.waitForLine(/\//, TIMEOUT_MS)
    const waiter = context.spawn(second.split(' '))
    await untilKeys(context, `${name}/`, (count) => count === 2)
    const output = [`while waiting: ${waiter.output}`, await interrupt(holder)]
    await waiter.waitForLine(/\//, TIMEOUT_MS)
    return [...output, await interrupt(waiter)].join('\n').replace(LEASE_ID, '/*')
  })

const listen = custom('etcdctl elect --listen', async ({ spawn }) => {
  const leader = spawn(['elect', 'heard', 'the-value'])
  const listener = spawn(['elect', '--listen', 'heard'])
  await Promise.all([leader, listener].map((child) => child.waitForLine(/the-value/, TIMEOUT_MS)))
  return [await interrupt(listener), await interrupt(leader)].join('\n').replace(LEASE_ID, '/*')
})

/** The cluster is both the source and the destination. */
const mirror = custom('etcdctl make-mirror', async (context) => {
  const child = context.spawn(['make-mirror', '--prefix=from/', '--dest-prefix=to/', '$ENDPOINT'])
  await untilKeys(context, 'to/', (count) => count === 2)
  await context.run(ctl('del from/a'))
  await untilKeys(context, 'to/', (count) => count === 1)
  await context.run(ctl('txn', '\nput from/c 3\nput from/d 4\n\n\n'))
  await untilKeys(context, 'to/', (count) => count === 3)
  await child.stop()
  return context.run(ctl('get to/ --prefix -w json'))
})

/** It would run for a minute, and judge the speed. */
const checkPerf = custom('etcdctl check perf, interrupted', async (context) => {
  const child = context.spawn(['check', 'perf', '--prefix=perf/'])
  await untilKeys(context, 'perf/', (count) => count >= 50)
  await child.stop('SIGKILL')
  return `errors: ${child.output.match(/error.*/gi)}`
})

const checkDatascale = custom('etcdctl check datascale', async ({ spawn }) => {
  const child = spawn(['check', 'datascale', '--load=s'])
  const { code } = await child.exit
  return `exit ${code} ${child.output.match(/^(PASS|FAIL)|error.*/gim)}`
})

export const TOOLS: readonly Step[] = [
  ...['version', 'help'].map((command) => ctl(command)),
  ...['bash', 'fish', 'powershell', 'zsh'].map((shell) =>
    masked(ctl(`completion ${shell}`), /\n.*/s),
  ),
  ctl('lock job echo locked'),
  ctl(['lock', 'job', '--', 'sh', '-c', 'echo $ETCD_LOCK_REV; exit 3']),
  handOver('job', 'lock job', 'lock job --ttl=30'),
  handOver('chief', 'elect chief one', 'elect chief two'),
  listen,
  ctl('put from/a 1'),
  ctl('put from/b 2'),
  mirror,
  checkDatascale,
  // Last, because the number of its writes varies.
  checkPerf,
]
