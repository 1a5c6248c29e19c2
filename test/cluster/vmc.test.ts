/** PlasmaVMC with real nodes, two agents on this machine, and QEMU's software emulation. */

// @covers apps/vmc

import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { findProcesses } from '../../apps/vmc/qemu/processes.ts'
import type { VmStatus } from '../../apps/vmc/status.ts'
import { Child, runProgram } from '../support/child.ts'
import { type TestCluster, until } from '../support/cluster.ts'
import { findOnPath, unlessInstalled } from '../support/etcd.ts'
import { stepsOf } from '../support/guide.ts'
import { createFirstAdministrator, startIamCluster } from '../support/iam-cluster.ts'
import { PLASMA } from '../support/program.ts'

const WAIT_MS = 60_000
const skip = unlessInstalled(...['qemu-system-x86_64', 'qemu-img'].map(findOnPath))
const GUIDE = stepsOf('vmc.md', 'cluster', 'agent', 'user', 'run', 'stop')

/** It only waits for the test, which ends the host's processes as a power switch would. */
const FENCE_SCRIPT = `#!/bin/sh
cd "$(dirname "$0")" && touch "fencing-$1"
until [ -e "off-$1" ]; do [ -e "fencing-$1" ] || exit 1; sleep 0.1; done
`

describe('PlasmaVMC', { skip }, () => {
  let cluster: TestCluster
  let env: Record<string, string>
  const agents = new Map<string, Child>()
  const path = (...names: string[]) => join(cluster.directory, ...names)

  /** Runs shell commands, in which `plasma` is the program under test. */
  const tryShell = (commands: string) =>
    runProgram('bash', ['-ec', `plasma() { "$NODE" "$PLASMA" "$@"; }\n${commands}`], {
      cwd: cluster.directory,
      env,
      timeoutMs: WAIT_MS,
    })

  async function shell(commands: string): Promise<string> {
    const { code, stdout, stderr } = await tryShell(commands)
    assert.equal(code, 0, `${commands}\n${stderr}`)
    return stdout
  }

  async function fails(command: string, message: RegExp): Promise<void> {
    const { code, stderr } = await tryShell(command)
    assert.notEqual(code, 0, command)
    assert.match(stderr, message)
  }

  async function waitForOutput(command: string, isExpected: (output: string) => boolean) {
    let output = ''
    await until(
      WAIT_MS,
      () => `${command} printed ${output}`,
      async () => {
        const { code, stdout, stderr } = await tryShell(command)
        output = stdout + stderr
        if (code === 0 && isExpected(stdout)) return true
        // Each command takes half a second of CPU time.
        return pause(1000, false)
      },
    )
  }

  const waitForConsole = (name: string, text: string) =>
    waitForOutput(`plasma vm console acme/shop/${name}`, (output) => output.includes(text))

  const parseVms = (output: string): (VmStatus & { name: string })[] =>
    output.split('\n').flatMap((line) => (line === '' ? [] : JSON.parse(line)))

  /** `expected` is like `web running h1`, for all VMs in order. */
  const waitForVms = (...expected: string[]) =>
    waitForOutput('plasma vm list acme/shop', (output) => {
      const vms = parseVms(output)
      const found = vms.map(({ name, observed, host }) => `${name} ${observed} ${host}`)
      return found.join() === expected.map((vm) => `acme/shop/${vm}`).join()
    })

  async function startAgent(name: string): Promise<void> {
    const args = [PLASMA, 'vm', 'agent', '-c', path(name, 'agent.yaml')]
    const agent = new Child(process.execPath, args, { exitWithParent: true })
    agents.set(name, agent)
    await agent.waitForLine(/"host registered"/, WAIT_MS)
  }

  async function guestsOf(name: string): Promise<number[]> {
    const identity = path(name, 'data/identity')
    if (!fs.existsSync(identity)) return []
    const [machine] = fs.readFileSync(identity, 'utf8').split(' ')
    return (await findProcesses(`plasma-vmc-${machine}`)).map(({ pid }) => pid)
  }

  async function powerOff(name: string): Promise<void> {
    await agents.get(name)?.stop('SIGKILL')
    for (const pid of await guestsOf(name)) process.kill(pid, 'SIGKILL')
    await until(
      WAIT_MS,
      () => 'QEMU still runs',
      async () => (await guestsOf(name)).length === 0,
    )
  }

  before(async () => {
    const started = await startIamCluster({
      sets: ['shards=0', 'actors=[plasma-cluster/apps/vmc]'],
    })
    cluster = started.cluster
    env = {
      NODE: process.execPath,
      PLASMA,
      PLASMA_ENDPOINTS: cluster.endpoints.join(),
      PLASMA_TOKEN: await createFirstAdministrator(started),
      XDG_CONFIG_HOME: cluster.directory,
    }
    await shell(`plasma iam org create acme; plasma iam project create acme/shop
      plasma iam project create acme/lab; plasma vm setup h1; plasma vm setup h2
      mkdir shared; touch shared/plasma-shared`)
    fs.writeFileSync(path('fence'), FENCE_SCRIPT, { mode: 0o755 })
    for (const name of ['h1', 'h2']) {
      const settings = `name: ${name}\ncpus: 4\nmemoryMiB: 256\naccelerator: tcg\nleaseSeconds: 3
sharedDisks: ../shared\n${name === 'h2' ? 'fence: { command: [../fence], afterSeconds: 2 }' : ''}\n`
      fs.appendFileSync(path(name, 'agent.yaml'), settings)
    }
    await startAgent('h1')
    env.ADA = (await shell(`${GUIDE.user}\necho "$ADA"`)).trim().split('\n').at(-1) as string
  })

  after(async () => {
    for (const name of agents.keys()) await powerOff(name)
    await cluster?.stop()
  })

  it('boots a VM and shows its console, as the guide says', async () => {
    await shell(GUIDE.run)
    await waitForConsole('web', 'Hello from PlasmaVMC\r\nboot 1\r\n')
    assert.equal((await guestsOf('h1')).length, 1)
    await shell(GUIDE.stop)
    await waitForOutput("plasma iam audit export --action 'compute:vm:*'", (output) =>
      ['create', 'stop', 'start', 'delete'].every((verb) => output.includes(`compute:vm:${verb}`)),
    )
    assert.deepEqual([await guestsOf('h1'), fs.readdirSync(path('h1/data/disks'))], [[], []])
    await fails('plasma vm console acme/shop/web', /there is no such VM/)
  })

  it('keeps a tenant within its project, and away from the hosts', async () => {
    const asAda = (command: string) => `plasma ${command} --token "$ADA"`
    await fails(asAda('vm create acme/lab/web --image hello'), /compute:vm:create/)
    await fails(asAda('vm list acme/lab'), /compute:vm:get/)
    await fails(asAda('vm host fence h1 --yes'), /actor:durable:read/)
    await fails(asAda('actor call vm acme/shop/web started'), /started/)
    await fails(asAda('vm create acme/shop/web --image ../agent'), /image: use up to 63/)
  })

  it('reports no capacity, a missing image and a failure of QEMU', async () => {
    fs.writeFileSync(path('h1/images/broken.qcow2'), 'not an image')
    const create = 'plasma vm create acme/lab/'
    await fails(`${create}big --image hello`, /no host has room for 1 CPU and 512 MiB/)
    await fails(`${create}lost --image nil --memory 16MiB`, /h1: the host has no image "nil"/)
    await fails(`${create}bad --image broken --memory 16MiB`, /h1: .*not in qcow2 format/)
    const vms = parseVms(await shell('plasma vm list acme/lab'))
    assert.equal(vms.length, 3)
    for (const { observed, error } of vms) assert.deepEqual([observed, !!error], ['failed', true])
    await shell('for vm in big lost bad; do plasma vm delete acme/lab/$vm; done')
  })

  it('adopts its guests after kill -9 of the agent and of every node', async () => {
    await shell(`plasma vm create acme/shop/db --image hello --memory 16MiB
      plasma vm create acme/shop/web --image hello --memory 16MiB --disk shared`)
    await waitForConsole('db', 'boot 1')
    await waitForConsole('web', 'boot 1')
    const guests = await guestsOf('h1')
    await fails('plasma vm agent -c h1/agent.yaml', /another agent is using/)

    await agents.get('h1')?.stop('SIGKILL')
    await Promise.all(cluster.nodes.map((_, i) => cluster.kill(i)))
    await Promise.all([...cluster.nodes.map((_, i) => cluster.startNode(i)), startAgent('h1')])
    await waitForVms('db running h1', 'web running h1')
    assert.deepEqual(await guestsOf('h1'), guests)

    const console = new Child(process.execPath, [PLASMA, 'vm', 'console', '-i', 'acme/shop/db'], {
      env,
    })
    console.process.stdin?.write('still here\n')
    await console.waitForLine(/still here/, WAIT_MS)
    // The sample image powers off on Ctrl-D.
    console.process.stdin?.write('\x04')
    await waitForVms('db stopped h1', 'web running h1')
    await console.stop()
    await shell('plasma vm start acme/shop/db')
    await waitForConsole('db', 'boot 2')
  })

  it('moves a VM with a shared disk only after its host is fenced', async () => {
    await fails('plasma vm host fence h1 --yes', /host h1 is up/)
    await startAgent('h2')
    agents.get('h1')?.kill('SIGSTOP')
    await until(
      WAIT_MS,
      () => `no fence was attempted:\n${agents.get('h2')?.output}`,
      () => fs.existsSync(path('fencing-h1')),
    )
    await waitForVms('db unknown h1', 'web unknown h1')
    assert.deepEqual([(await guestsOf('h1')).length, await guestsOf('h2')], [2, []])

    await powerOff('h1')
    fs.writeFileSync(path('off-h1'), '')
    await waitForVms('db unknown h1', 'web running h2')
    await waitForConsole('web', 'boot 2')
  })

  it('gives a name to another data directory only after its host is removed', async () => {
    fs.renameSync(path('h1/data'), path('h1/old'))
    await fails(
      'plasma vm agent -c h1/agent.yaml',
      /the host h1 is registered with a data directory other than/,
    )
    await shell('plasma vm host remove h1 --yes')
    await fails('plasma vm start acme/shop/db', /its disk is on host h1, which was removed/)
    await shell('plasma vm delete acme/shop/db; plasma vm delete acme/shop/web')
    assert.deepEqual(fs.readdirSync(path('shared')), ['plasma-shared'])
  })
})
