/** The image and the Compose file, in namespaces. */

// @covers contrib/docker src/node/os

import assert from 'node:assert/strict'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmdirSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { runProgram } from '../support/child.ts'
import { until } from '../support/cluster.ts'
import {
  CONTRIB,
  Container,
  type ContainerOptions,
  childrenOf,
  createAdministrator,
  createVolume,
  HEALTH_CHECK,
  unlessContainers,
  WAIT_MS,
} from '../support/container.ts'
import { Lab, type LabHost } from '../support/lab.ts'

const MIB = 2 ** 20
const ACTORS = `[${join(import.meta.dirname, '../durable/support/faulty-actors.ts')}]`
const ONE_NODE = {
  PLASMA_CLUSTER_SECRET: 'the secret of the test',
  PLASMA_ACCESS: 'open',
  PLASMA_CLIENT_HOST: '127.0.0.1',
  PLASMA_HTTP_HOST: '127.0.0.1',
}

interface Service {
  readonly environment: Record<string, string>
  readonly volumes: { readonly target: string }[]
}

/**
 * Creates cgroups with 1.5 cores and this much memory. They are inside the test's own if the system
 * allows it.
 */
function createCgroups(memoryBytes: number): string[] {
  const own = readFileSync('/proc/self/cgroup', 'utf8')
  const version1 = (controller: string): string =>
    controller + new RegExp(`[:,]${controller}(?:,[^:]*)?:(.*)`).exec(own)?.[1]
  const settings = existsSync('/sys/fs/cgroup/cgroup.controllers')
    ? { '': { 'cpu.max': '150000 100000', 'memory.max': memoryBytes } }
    : {
        [version1('cpu')]: { 'cpu.cfs_quota_us': 150_000 },
        [version1('memory')]: { 'memory.limit_in_bytes': memoryBytes },
      }
  return Object.entries(settings).map(([parent, files]) => {
    const path = join('/sys/fs/cgroup', parent, `plasma-test-${process.pid}`)
    mkdirSync(path)
    for (const [file, value] of Object.entries(files)) writeFileSync(join(path, file), `${value}`)
    return path
  })
}

describe('a container', { skip: unlessContainers('docker-compose') }, () => {
  let directory: string
  let lab: Lab
  let cgroups: string[] = []

  /** Starts a node with an arbitrary user ID, and with neither /tmp nor /dev/shm to write to. */
  async function start(options: Partial<ContainerOptions>): Promise<Container> {
    return new Container(await lab.addHost('public'), {
      user: '54321:0',
      mounts: { '/var/lib/plasma': createVolume(directory) },
      ...options,
      env: { ...ONE_NODE, ...options.env },
    })
  }

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), 'plasma-container-'))
    lab = await Lab.create()
  })
  after(async () => {
    await lab?.close()
    for (const path of cgroups) rmdirSync(path)
    rmSync(directory, { recursive: true, force: true })
  })

  test('as process 1, a node ends on a signal while it starts, and gracefully afterwards', async () => {
    const waiting = await start({
      entrypoint: ['plasma'],
      args: ['node', '--config', 'node.yaml', '--rejoin'],
      env: { PLASMA_CLUSTER_NODES: '[n1, n2, n3]', PLASMA_LINKS_BOOTSTRAP: '[n2:24791]' },
    })
    await waiting.child.waitForLine(/cannot resolve a bootstrap host/, WAIT_MS)
    assert.equal(await waiting.stop(), 143)
    const running = await start({ entrypoint: ['plasma'] })
    await running.child.waitUntilReady()
    assert.equal(await running.stop(), 0)
    assert.match(running.child.output, /"msg":"stopped"/)
  })

  test('a node fits its cgroup, and its killed actor processes leave no zombies', async () => {
    cgroups = createCgroups(1024 * MIB)
    const node = await start({ cgroups, env: { PLASMA_ACTORS: ACTORS } })
    const sizes = JSON.parse(await node.child.waitForLine(/sized for the memory limit/, WAIT_MS))
    assert.deepEqual(
      [sizes.cores, sizes.memoryBytes, sizes.actorMemoryBytes],
      [1, 1024 * MIB, 256 * MIB],
    )
    await node.child.waitForLine(/"msg":"ready"/, WAIT_MS)
    const call = (key: string, handler: string) =>
      node.exec(['plasma', 'actor', 'call', 'faulty', key, handler])
    await until(
      WAIT_MS,
      () => node.child.output,
      async () => (await call('a', 'results')).code === 0,
    )
    await call('b', 'leak')
    await node.child.waitForLine(/it used over 256 MiB of memory/, WAIT_MS)
    await call('c', 'shell')
    await node.child.waitForLine(/it was blocked/, WAIT_MS)
    const zombies = (pid: number): number[] =>
      childrenOf(pid).filter((child) => {
        try {
          return /^State:\s+Z/m.test(readFileSync(`/proc/${child}/status`, 'utf8'))
        } catch {
          return false
        }
      })
    await until(
      10_000,
      () => `zombies: ${zombies(node.pid)}`,
      () => zombies(node.pid).length === 0,
    )
    assert.equal(await node.stop(), 0)
  })

  test("Compose's services form a cluster", async () => {
    const project = join(directory, 'compose')
    cpSync(join(CONTRIB, 'docker'), project, { recursive: true })
    writeFileSync(join(project, '.env'), `PLASMA_CLUSTER_SECRET=${ONE_NODE.PLASMA_CLUSTER_SECRET}`)
    const config = await runProgram('docker-compose', ['config', '--format=json'], { cwd: project })
    assert.equal(config.code, 0, config.stderr)
    const members: { name: string; service: Service; host: LabHost }[] = []
    for (const [name, service] of Object.entries<Service>(JSON.parse(config.stdout).services))
      members.push({ name, service, host: await lab.addHost('public') })
    const hosts = join(directory, 'hosts')
    writeFileSync(hosts, members.map(({ name, host }) => `${host.address} ${name}\n`).join(''))
    const nodes = members.map(({ service: { environment, volumes }, host }) => {
      const mounts = Object.fromEntries(
        volumes.map(({ target }) => [target, createVolume(directory)]),
      )
      return new Container(host, { env: environment, mounts: { ...mounts, '/etc/hosts': hosts } })
    })
    for (const node of nodes) {
      await node.child.waitForLine(/"msg":"ready"/, WAIT_MS)
      await until(
        WAIT_MS,
        () => node.child.output,
        async () => (await node.exec(HEALTH_CHECK)).code === 0,
      )
    }
    const token = await createAdministrator(nodes)
    await nodes[0]?.plasma('flare put greeting hello', token)
    assert.match(`${await nodes[2]?.plasma('flare get greeting', token)}`, /hello/)
  })
})
