/** The Helm chart on a real API server, with its pods in namespaces. The tests run in order. */

// @covers contrib/helm src/api/admin/health.ts

import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { parse, parseAllDocuments } from 'yaml'
import type { MemberList } from '../../src/client/membership/members.ts'
import { runProgram } from '../support/child.ts'
import { until } from '../support/cluster.ts'
import {
  CONTRIB,
  Container,
  createAdministrator,
  unlessContainers,
  WAIT_MS,
} from '../support/container.ts'
import { findOnPath, unlessInstalled } from '../support/etcd.ts'
import { codeBlocks } from '../support/guide.ts'
import { Kubernetes, type Pod } from '../support/kubernetes.ts'
import { Lab, type LabHost } from '../support/lab.ts'

const CHART = `${join(CONTRIB, 'helm/plasma')} --set image=plasma,backups.claim=backups,config.backup.intervalSeconds=5`
const ALL = [0, 1, 2]
const skip = unlessContainers(
  'helm',
  'kubectl',
  'kube-apiserver',
  'kube-controller-manager',
  'curl',
)

test('with config.users, a separate Service has the port for end users', {
  skip: unlessInstalled(findOnPath('helm')),
}, async () => {
  const issuer = { issuer: 'https://id.example', audience: 'app' }
  const users = `config.users.issuer=${issuer.issuer},config.users.audience=${issuer.audience}`
  const args = `template plasma ${CHART} --set ${users},usersService.type=LoadBalancer`
  const { stdout, stderr } = await runProgram('helm', args.split(' '))
  const objects = parseAllDocuments(stdout).map((document) => document.toJS())
  const find = (kind: string, name: string) =>
    objects.find((each) => each.kind === kind && each.metadata.name === name) ?? assert.fail(stderr)
  const text = find('ConfigMap', 'plasma').data['node.yaml']
  const config = parse(text)
  assert.deepEqual(config.users, { ...issuer, host: '0.0.0.0', port: 2381 })
  const { type, ports } = find('Service', 'plasma-users').spec
  assert.deepEqual([type, ports], ['LoadBalancer', [{ name: 'users', port: 2381 }]])
  const [container] = find('StatefulSet', 'plasma').spec.template.spec.containers
  assert.deepEqual(container.ports.at(-1), { name: 'users', containerPort: 2381 })
})

test('the monitoring has the scraper and the alerts', {
  skip: unlessInstalled(findOnPath('helm')),
}, async () => {
  const alerts = join(CONTRIB, 'prometheus/alerts.yaml')
  const flags = `--set monitoring.tokenSecret=scraper,monitoring.labels.team=a --set-file monitoring.rules=${alerts}`
  const { stdout } = await runProgram(
    'helm',
    `template plasma ${CHART} ${flags} -s templates/monitoring.yaml`.split(' '),
  )
  const [monitor, rule] = parseAllDocuments(stdout).map((document) => document.toJS())
  assert.deepEqual(
    [rule.spec, rule.metadata.labels.team],
    [parse(readFileSync(alerts, 'utf8')), 'a'],
  )
  assert.deepEqual(monitor.spec.podMetricsEndpoints, [
    {
      port: 'http',
      scheme: 'https',
      authorization: { credentials: { name: 'scraper', key: 'token' } },
      tlsConfig: { serverName: 'plasma', ca: { secret: { name: 'plasma-tls', key: 'ca.crt' } } },
    },
  ])
})

test("the guide's Job restores from a bucket, with the key of a Secret", {
  skip: unlessInstalled(findOnPath('helm')),
}, async () => {
  const section = 'containers.md#backups-in-a-bucket-and-encrypted-backups'
  const [create = '', install = ''] = codeBlocks(section, 'sh').join().split('\n')
  const command = install
    .replace('install', 'template')
    .replace('bucket.yaml', '-')
    .replace('URL', 's3://backups/prod/1.backup')
  const { stdout, stderr } = await runProgram(
    'sh',
    ['-c', `${command} -s templates/restore.yaml`],
    {
      cwd: join(CONTRIB, '..'),
      input: codeBlocks(section, 'yaml').join(),
    },
  )
  const job = parseAllDocuments(stdout).at(-1)?.toJS() ?? assert.fail(stderr)
  const { containers, volumes } = job.spec.template.spec
  const [{ args, envFrom, volumeMounts }] = containers
  const isTickets = ({ name }: { name: string }) => name === 'tickets'
  assert.deepEqual(
    [args[1], args.at(-1), envFrom],
    [
      's3://backups/prod/1.backup',
      `${volumeMounts.find(isTickets).mountPath}/backup.key`,
      [{ secretRef: { name: 's3' } }],
    ],
  )
  assert.ok(create.includes(` ${volumes.find(isTickets).secret.secretName} `))
})

test('the cluster shrinks only with shrinkFrom, and grows only without it', {
  skip: unlessInstalled(findOnPath('helm')),
}, async () => {
  const errorOf = async (values: string) =>
    (await runProgram('helm', `template plasma ${CHART},${values}`.split(' '))).stderr
  assert.match(await errorOf('initialReplicas=5,replicas=3'), /set shrinkFrom to 5/)
  assert.match(await errorOf('initialReplicas=5,replicas=3,shrinkFrom=7'), /set shrinkFrom to 5/)
  assert.equal(await errorOf('initialReplicas=5,replicas=3,shrinkFrom=5'), '')
  assert.match(await errorOf('initialReplicas=3,replicas=5,shrinkFrom=5'), /set shrinkFrom to 0/)
  assert.equal(await errorOf('initialReplicas=3,replicas=5,shrinkFrom=0'), '')
})

describe('the Helm chart', { skip }, () => {
  let kubernetes: Kubernetes
  let lab: Lab
  let pods: Pod[] = []
  let token: string
  let addresses: readonly string[] = []
  const hosts: LabHost[] = []
  const containers: Container[] = []

  const at = <T>(list: readonly T[], i: number): T => list[i] ?? assert.fail(`no item ${i}`)
  const path = (name: string): string => join(kubernetes.directory, name)
  const logs = (): string => containers.map(({ child }) => child.output).join('\n\n')
  const nameOf = ({ spec }: Pod): string =>
    `${spec.hostname}.${spec.subdomain}.default.svc.cluster.local`

  async function assign(...next: readonly string[]): Promise<void> {
    addresses = next
    await Promise.all(ALL.map((i) => lab.assign(at(hosts, i), at(addresses, i))))
  }

  /** Makes the pods' names resolve to their current addresses. */
  const publish = (): void =>
    writeFileSync(path('hosts'), pods.map((pod, i) => `${addresses[i]} ${nameOf(pod)}\n`).join(''))

  async function start(i: number): Promise<void> {
    const options = await kubernetes.containerOf(at(pods, i))
    const mounts = { ...options.mounts, '/etc/hosts': path('hosts') }
    containers[i] = new Container(at(hosts, i), { ...options, mounts })
  }

  /** Unlike a kubelet, it also verifies the certificate. */
  async function passes(i: number, probe: 'livenessProbe' | 'readinessProbe'): Promise<boolean> {
    const [container] = at(pods, i).spec.containers
    const { scheme, port, path: page } = container[probe].httpGet
    const number = container.ports.find(({ name }) => name === port)?.containerPort
    const origin = `${nameOf(at(pods, i))}:${number}`
    const flags = ['--fail', '--noproxy', '*', '--max-time', '5', '--cacert', path('ca.crt')]
    const target = ['--resolve', `${origin}:${addresses[i]}`, `${scheme}://${origin}${page}`]
    return (await at(hosts, i).run('curl', [...flags, ...target])).code === 0
  }

  async function expectToServe(key: string): Promise<void> {
    for (const i of ALL) await until(WAIT_MS, logs, () => passes(i, 'readinessProbe'))
    token ??= await createAdministrator(containers)
    await at(containers, 1).plasma(`flare put ${key} hello`, token)
    assert.match(await at(containers, 0).plasma('flare get first', token), /hello/)
  }

  before(async () => {
    kubernetes = await Kubernetes.start()
    lab = await Lab.create()
    for (const _ of ALL) hosts.push(await lab.addHost('public'))
  })
  after(async () => {
    await lab?.close()
    await kubernetes?.stop()
  })

  test('creates all pods at once under the restricted profile', async () => {
    await kubernetes.ok(`helm lint --strict ${CHART}`)
    await kubernetes.ok(
      'kubectl label namespace default pod-security.kubernetes.io/enforce=restricted',
    )
    await kubernetes.ok(`helm install plasma ${CHART} --set config.limits.stopEffectsMs=60500`)
    await until(
      WAIT_MS,
      () => `${pods.length} pods`,
      async () => {
        pods = await kubernetes.list<Pod>('pods')
        return pods.length === 3
      },
    )
    assert.equal(at(pods, 0).spec.terminationGracePeriodSeconds, 196)
    const service = `kubectl get service ${at(pods, 0).spec.subdomain}`
    assert.equal(
      await kubernetes.ok(`${service} -o jsonpath={.spec.publishNotReadyAddresses}`),
      'true',
    )
    assert.match(
      (await kubernetes.run('kubectl run unrestricted --image=plasma')).stderr,
      /violates PodSecurity/,
    )
  })

  test('keeps its secrets and members through an upgrade and a new installation', async () => {
    const permanent = async () => {
      const data = await kubernetes.data()
      return ['Secret/plasma-cluster', 'Secret/plasma-tls', 'ConfigMap/plasma-members'].map(
        (name) => data.get(name) ?? assert.fail(`no ${name}`),
      )
    }
    const first = await permanent()
    await kubernetes.ok(`helm upgrade plasma ${CHART} --reuse-values`)
    const scaled = await kubernetes.run(`helm upgrade plasma ${CHART} --set replicas=1`)
    assert.match(scaled.stderr, /could lose its majority/)
    // Without a server, Helm generates new secrets.
    const rendered = await kubernetes.ok(
      `helm template plasma ${CHART} --set replicas=1 -s templates/secrets.yaml -s templates/config.yaml`,
    )
    const applied = await kubernetes.run('kubectl apply --dry-run=server -f -', rendered)
    assert.equal(applied.stderr.match(/field is immutable/g)?.length, 3, applied.stderr)
    await kubernetes.ok('helm uninstall plasma')
    // No garbage collector runs here, and these pods would block the new StatefulSet.
    await kubernetes.ok('kubectl delete pods --all')
    await kubernetes.ok(`helm install plasma ${CHART}`)
    assert.deepEqual(await permanent(), first)
    writeFileSync(path('ca.crt'), first[1]?.['ca.crt'] ?? '')
  })

  test('a pod is alive but not ready until the names resolve', async () => {
    writeFileSync(path('hosts'), '')
    await assign('10.244.0.5', '10.244.1.5', '10.244.2.5')
    await Promise.all(ALL.map(start))
    for (const i of ALL) await until(WAIT_MS, logs, () => passes(i, 'livenessProbe'))
    assert.equal(await passes(0, 'readinessProbe'), false)
    publish()
    await expectToServe('first')
  })

  test("a pod's preStop hook waits until another pod is back", async () => {
    const preStop = (i: number) =>
      at(containers, i).exec(at(pods, i).spec.containers[0].lifecycle.preStop.exec.command)
    const first = await preStop(0)
    assert.equal(first.code, 0, first.stderr)
    await at(containers, 0).stop()

    const second = preStop(1)
    const refused = at(containers, 1).exec(
      'plasma ok-to-stop plasma-1 --at node.yaml --wait --timeout 5'.split(' '),
    )
    assert.equal(await Promise.race([second, refused]), await refused, 'the hook has not waited')
    assert.match((await refused).stdout, /2 of 3 voters healthy/)
    await start(0)
    assert.equal((await second).code, 0, logs())
  })

  test('members that restart with swapped addresses find each other', async () => {
    assert.deepEqual(await Promise.all(containers.map((each) => each.stop())), [0, 0, 0])
    await assign('10.244.1.5', '10.244.2.5', '10.244.0.5')
    await Promise.all(ALL.map(start))
    // The names lead to the wrong members at first.
    for (const i of ALL) await until(WAIT_MS, logs, () => passes(i, 'livenessProbe'))
    publish()
    await expectToServe('swapped')
  })

  test('members that are killed, and get new addresses, find each other', async () => {
    await Promise.all(containers.map((each) => each.stop('SIGKILL')))
    await assign('10.244.0.6', '10.244.1.6', '10.244.2.6')
    await Promise.all(ALL.map(start))
    for (const i of ALL) await until(WAIT_MS, logs, () => passes(i, 'livenessProbe'))
    publish()
    await expectToServe('new')
  })

  test('members whose addresses all change while they run find each other', async () => {
    await assign('10.244.0.7', '10.244.1.7', '10.244.2.7')
    publish()
    await expectToServe('running')
  })

  test('a pod without its volume exits until it may rejoin, and rejoins only once', async () => {
    await at(containers, 0).stop('SIGKILL')
    assert.ok(kubernetes.claims.delete('data-plasma-0'))
    await start(0)
    const { child } = at(containers, 0)
    await until(WAIT_MS, logs, () => !child.isRunning)
    assert.equal((await child.exit).code, 1)
    const [allow = ''] = at(codeBlocks('containers.md#a-lost-volume', 'sh'), 0).split('\n')
    await kubernetes.ok(allow)
    await start(0)
    await expectToServe('rejoined')
    await at(containers, 0).stop()
    await start(0)
    await expectToServe('restarted')
    assert.doesNotMatch(at(containers, 0).child.output, /node initialized/)
  })

  /**
   * Runs the guide's commands that create tickets. A pod's commands run in its container, because
   * no kubelet serves `kubectl exec`.
   */
  async function issueTickets(create: string, commands: Record<string, string>): Promise<void> {
    for (const [name, command] of Object.entries(commands)) {
      const output = await at(containers, 0).plasma(command.replace('KEY', token))
      writeFileSync(path(name), /plasma1_[^"\s]*/.exec(output)?.[0] ?? assert.fail(output))
    }
    await kubernetes.run('kubectl delete secret plasma-tickets')
    await kubernetes.ok(create.replaceAll('--from-file=', `--from-file=${kubernetes.directory}/`))
  }

  const guide = (section: string) => at(codeBlocks(`containers.md#${section}`, 'sh'), 0).split('\n')
  const commandIn = (line = '') => /-- plasma (.*KEY)/.exec(line)?.[1] ?? assert.fail(line)

  async function expectVoters(count: number): Promise<MemberList['members']> {
    let members: MemberList['members'] = []
    await until(WAIT_MS, logs, async () => {
      members = JSON.parse(await at(containers, 0).plasma('member list', token)).members
      const isActive = members.every(({ role, state }) => role === 'voter' && state === 'active')
      return isActive && members.length === count
    })
    return members
  }

  test('the cluster grows to five, and the new nodes have their zones', async () => {
    const [invite, create = '', upgrade = ''] = guide('grow-the-cluster')
    await issueTickets(create, { 'plasma-3': commandIn(invite), 'plasma-4': commandIn(invite) })
    await kubernetes.ok(upgrade.replace('contrib/helm/plasma', CHART))
    const listed = async () =>
      (await kubernetes.list<Pod>('pods')).filter(({ metadata }) =>
        /^plasma-[34]$/.test(metadata.name),
      )
    await until(WAIT_MS, logs, async () => (await listed()).length === 2)
    for (const [i, pod] of (await listed()).entries()) {
      pods[3 + i] = await kubernetes.schedule(pod, `zone-${i}`)
      hosts.push(await lab.addHost('public'))
      addresses = [...addresses, `10.244.${3 + i}.7`]
      await lab.assign(at(hosts, 3 + i), at(addresses, 3 + i))
    }
    publish()
    await Promise.all([3, 4].map(start))
    await expectVoters(5)
    assert.match(
      await at(containers, 0).plasma('flare store ls --json', token),
      /zone-0.*zone-1|zone-1.*zone-0/s,
    )
  })

  test('a member is replaced under the same name', async () => {
    const idOf = (members: MemberList['members']) =>
      members.find(({ name }) => name === 'plasma-3')?.id
    const before = idOf(await expectVoters(5))
    await at(containers, 3).stop('SIGKILL')
    const [replace, create = ''] = guide('replace-a-member')
    await issueTickets(create, { 'plasma-3': commandIn(replace) })
    assert.ok(kubernetes.claims.delete('data-plasma-3'))
    await start(3)
    assert.notEqual(idOf(await expectVoters(5)), before)
    await expectToServe('replaced')
  })

  test("the worker's example is accepted without a warning", async () => {
    const { code, stderr } = await kubernetes.run(
      `kubectl apply --dry-run=server -f ${join(CONTRIB, 'helm/worker.yaml')}`,
    )
    assert.deepEqual([code, stderr], [0, ''])
  })

  test('the nodes save backups, from which a Job restores a new release', async () => {
    const backups = () =>
      readdirSync(kubernetes.claims.get('backups') ?? assert.fail()).filter((name) =>
        name.endsWith('.backup'),
      )
    const before = backups()
    const latest = () => backups().find((name) => !before.includes(name))
    await until(WAIT_MS, logs, () => latest() !== undefined)
    await Promise.all(containers.map((each) => each.stop()))
    const restore = `${CHART} --set backups.restore=${latest()}`
    assert.match(
      (await kubernetes.run(`helm upgrade plasma ${restore}`)).stderr,
      /creates a new cluster/,
    )
    async function awaitPods(count: number): Promise<void> {
      await until(
        WAIT_MS,
        () => `${pods.length} pods`,
        async () => {
          pods = (await kubernetes.list<Pod>('pods')).filter(({ metadata }) =>
            metadata.name.startsWith('restored-'),
          )
          pods = pods.filter(({ spec }) => (spec.subdomain === undefined) === (count === 1))
          return pods.length === count
        },
      )
    }
    await kubernetes.ok(`helm install restored ${restore}`)
    assert.equal(
      await kubernetes.ok('kubectl get statefulset restored -o jsonpath={.spec.replicas}'),
      '0',
    )
    await awaitPods(1)
    await start(0)
    assert.equal((await at(containers, 0).child.exit).code, 0, logs())
    await kubernetes.ok(`helm upgrade restored ${CHART} --reuse-values --set backups.restore=`)
    await awaitPods(3)
    writeFileSync(
      path('ca.crt'),
      (await kubernetes.data()).get('Secret/restored-tls')?.['ca.crt'] ?? '',
    )
    publish()
    await Promise.all(ALL.map(start))
    await expectToServe('restored')
    assert.match(await at(containers, 2).plasma('effect list', token), /"scope":"all"/)
  })
})
