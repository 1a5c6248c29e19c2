/**
 * Follows the guides for operators on machines of the lab, which have nothing but Plasma's archive.
 *
 * systemd does not run here. `systemd-analyze` checks the unit, and `test/support/systemctl.sh`
 * follows it. The upgrade installs the same build under another name.
 */

// @covers src/cli/{service,init,join,membership,cert}/** src/node/backup contrib/systemd release-{archive,tree}.ts

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { parse, stringify } from 'yaml'
import { ARCHIVE_ROOT } from '../../release-archive.ts'
import type { MemberList } from '../../src/client/membership/members.ts'
import { buildArchive } from '../support/archive.ts'
import { runProgram } from '../support/child.ts'
import { until } from '../support/cluster.ts'
import { codeBlocks, stepsOf } from '../support/guide.ts'
import { type HostKind, Lab, NEEDS_LAB } from '../support/lab.ts'
import { Machine } from '../support/machine.ts'
import { NEEDS_MINIO } from '../support/minio.ts'
import { Bucket, Load } from './operations.ts'

const WAIT_MS = 60_000
const UNIT = readFileSync(
  join(import.meta.dirname, '../../contrib/systemd/plasma@.service'),
  'utf8',
)
const NEEDS_SYSTEMD = {
  skip:
    spawnSync('systemd-analyze', ['--version']).status !== 0 &&
    process.env.CI !== 'true' &&
    'needs systemd-analyze',
}

const INSTALL = `tar -xf plasma-*.tar.gz -C /opt; /opt/${ARCHIVE_ROOT}/install`

const directory = mkdtempSync(join(tmpdir(), 'plasma-guides-'))
after(() => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }))

/** Puts the ticket that a command has printed into the command that redeems it. */
function withTicket(commands: string, output: string): string {
  const [ticket] = /plasma1_[\w-]+/.exec(output) ?? assert.fail(`no ticket in ${output}`)
  return commands.replace('TICKET', ticket)
}

/**
 * Repeats `list` until it shows exactly the expected voters, all active. Values are their health.
 */
async function waitForVoters(machine: Machine, list: string, expected: Record<string, boolean>) {
  let output = ''
  await until(
    WAIT_MS,
    () => output,
    async () => {
      output = await machine.run(list)
      const { members }: MemberList = JSON.parse(output.slice(output.indexOf('{')))
      return (
        members.length === Object.keys(expected).length &&
        members.every(
          ({ name, role, state, health }) =>
            role === 'voter' && state === 'active' && health?.reachable === expected[name],
        )
      )
    },
  )
}

it('systemd accepts the unit', NEEDS_SYSTEMD, async () => {
  const file = join(directory, 'plasma@n1.service')
  writeFileSync(file, UNIT.replace('ExecStart=/usr/local/bin/plasma', 'ExecStart=true'))
  const { code, stderr } = await runProgram('systemd-analyze', ['verify', file])
  // An unknown key is only a warning.
  assert.doesNotMatch(stderr, /plasma@/)
  assert.equal(code, 0, stderr)
})

describe('the guides', { ...NEEDS_LAB, timeout: 900_000 }, () => {
  let lab: Lab
  let archive: string
  before(async () => {
    archive = await buildArchive(directory)
    lab = await Lab.create()
  })
  after(() => lab?.close())

  const addMachine = async (name: string, kind: HostKind = 'public') =>
    new Machine(await lab.addHost(kind), join(directory, name), archive)

  it('peer to peer behind NAT', async (t) => {
    const steps = stepsOf(
      'networking.md#peer-to-peer-behind-nat',
      'up',
      'admin',
      'invite',
      'join',
      'status',
      'doctor',
      'put',
      'get',
    )
    const server = await addMachine('server')
    const office = await addMachine('office', 'port-changing')
    const laptop = await addMachine('laptop', 'symmetric')
    for (const machine of [server, office, laptop]) {
      t.after(() => machine.powerOff())
      await machine.run(`${INSTALL}; mkdir work; cd work`)
    }

    await server.start(steps.up, 'no administrator exists')
    const key = (await server.run(steps.admin)).split('\n').at(-1) ?? ''
    for (const [name, machine] of Object.entries({ office, laptop })) {
      const invite = await server.run(steps.invite.replace('203.0.113.1', server.host.address))
      await machine.start(withTicket(steps.join.replace('office', name), invite), '"msg":"joined"')
    }
    let status = ''
    await until(
      WAIT_MS,
      () => status,
      async () => {
        // The command fails until the relay has been found.
        status = await laptop.run(`${steps.status} || true`)
        return /office +relayed through server/.test(status)
      },
    )
    assert.match(status, /laptop +server +direct/)
    await laptop.run(steps.doctor)
    await server.run(steps.put)
    assert.match(await laptop.run(steps.get.replace('KEY', key)), /hello/)
  })

  describe('under systemd', NEEDS_MINIO, () => {
    const setUp = stepsOf(
      'running-a-cluster.md#three-machines-with-systemd',
      'install',
      'init',
      'admin',
      'invite',
      'join',
      'list',
      'smoke',
    )
    const HEALTHY = { n1: true, n2: true, n3: true }
    let n1: Machine
    let n2: Machine
    let n3: Machine
    let n4: Machine
    /** The operator's own machine. */
    let own: Machine
    let bucket: Bucket
    let token: string

    /** Returns the findings of `plasma status` on a node's machine. */
    const statusOn = (machine: Machine) => machine.run('cd /var/lib/plasma; plasma status || true')
    async function shows(machine: Machine, pattern: RegExp): Promise<void> {
      let status = ''
      const matches = async () => {
        status = await statusOn(machine)
        return pattern.test(status)
      }
      await until(WAIT_MS, () => `no ${pattern} in ${status}`, matches)
    }

    /** Replaces the guide's addresses of n1, n2 and n3 by those of the machines. */
    const withAddresses = (text: string): string =>
      text.replaceAll(/10\.0\.0\.(\d)/g, (_, n) => [n1, n2, n3][n - 1]?.host.address ?? '')

    async function prepare(name: string): Promise<Machine> {
      const machine = await addMachine(name)
      await machine.run(setUp.install)
      return machine
    }

    const flare = (machine: Machine, name: string, command: string): Promise<string> =>
      machine.run(
        `plasma flare ${command} --cacert certs/ca.crt --cert certs/${name}.crt --key certs/${name}.key`,
      )

    it('three machines', async () => {
      n1 = await prepare('n1')
      n2 = await prepare('n2')
      n3 = await prepare('n3')
      own = await addMachine('own')
      await own.run(INSTALL)
      bucket = await Bucket.start(await lab.addHost('public'), join(directory, 'bucket'))
      const recipient = (await own.run('plasma backup keygen backup.key')).split('\n')[0]
      for (const path of [own.path('/root'), n1.path('/var/lib/plasma')]) bucket.writeAccess(path)
      const sets = [...bucket.sets, `backup.recipients=[${recipient}]`, 'backup.intervalSeconds=5']
      await n1.run('echo an earlier unit > /etc/systemd/system/plasma@.service')
      await n1.run(
        setUp.init.replace(/--set \S+/, `$& ${sets.map((set) => `--set '${set}'`).join(' ')}`),
      )
      // `iam bootstrap` waits only 10 s for the node, which a loaded machine may exceed.
      await n1.run('until grep -q "no administrator" ~/plasma@n1.log; do sleep 0.1; done')
      token = await n1.run(setUp.admin)
      token = token.split('\n').at(-1) ?? ''
      for (const [name, machine] of Object.entries({ n2, n3 })) {
        await machine.run(withTicket(setUp.join.replaceAll('n2', name), await n1.run(setUp.invite)))
      }
      await waitForVoters(n1, setUp.list, HEALTHY)
      await n1.run(withAddresses(setUp.smoke))
      await flare(n1, 'n1', 'put greeting hello')
      assert.equal(await n2.run('stat -c %U /proc/$(cat ~/plasma@n2.pid)'), 'plasma')
    })

    it("correcting the first node's config", async () => {
      assert.match(await n1.run('cat ~/plasma@n1.log'), /cluster.nodes lists only this node/)
      const [edit = ''] = codeBlocks(
        'running-a-cluster.md#5-correct-the-first-nodes-config',
        'yaml',
      )
      const { cluster, links } = parse(withAddresses(edit))
      const file = n1.path('/var/lib/plasma/n1.yaml')
      const config = parse(readFileSync(file, 'utf8'))
      Object.assign(config.cluster, cluster)
      Object.assign(config.links, links)
      writeFileSync(file, stringify(config))
      await n1.run('systemctl restart plasma@n1; cd /var/lib/plasma; plasma ready --wait')
      await waitForVoters(n1, setUp.list, HEALTHY)
    })

    it('a rolling upgrade', async () => {
      const steps = stepsOf(
        'running-a-cluster.md#rolling-upgrade',
        'check',
        'upgrade',
        'wait',
        'finalize',
        // This block needs the npm package of 0.5.0, which the machines do not have.
        'backToNpm',
      )
      for (const [name, machine] of Object.entries({ n1, n2, n3 })) {
        const program = () => machine.run(`readlink /proc/$(cat ~/plasma@${name}.pid)/exe`)
        const renamed = `${ARCHIVE_ROOT}-$1 --transform s/${ARCHIVE_ROOT}/plasma-NEW/`
        await machine.run(steps.check.replace('n1', name))
        await machine.run(steps.upgrade.replace(/plasma-NEW-(\S+)/, renamed))
        await machine.run(steps.wait)
        assert.equal(await program(), '/opt/plasma-NEW/node/bin/node')
        if (machine !== n3) continue
        await machine.run(
          `${steps.check.replace('n1', name)}; /opt/${ARCHIVE_ROOT}/install; ${steps.wait}`,
        )
        assert.equal(await program(), `/opt/${ARCHIVE_ROOT}/node/bin/node`)
      }
      assert.equal(await n1.run('cat /etc/systemd/system/plasma@.service.old'), 'an earlier unit')
      await waitForVoters(n1, setUp.list, HEALTHY)
      assert.match(await n1.run(steps.finalize), /"clusterVersion"/)
    })

    it('replacing a dead machine', async () => {
      const steps = stepsOf(
        'membership.md#replacing-a-dead-machine',
        'list',
        'replace',
        'join',
        'check',
      )
      await n3.powerOff()
      n4 = await prepare('n4')
      await waitForVoters(n1, steps.list, { ...HEALTHY, n3: false })
      await n4.run(withTicket(steps.join, await n1.run(steps.replace)))
      await waitForVoters(n1, steps.check, { n1: true, n2: true, n4: true })
      await n4.run(`cd /var/lib/plasma; export PLASMA_TOKEN=${token}`)
      assert.match(await flare(n4, 'n4', 'get greeting'), /hello/)
    })

    it('the unit does not restart the removed node', async () => {
      n3.powerOn()
      const log = await n3.run(`systemctl start plasma@n3
        until [ -e ~/plasma@n3.ended ]; do sleep 0.1; done; cat ~/plasma@n3.log`)
      assert.equal(log.match(/n3 was removed from cluster/g)?.length, 1, log)
    })

    it('replacing the CA under load, and revoking a client', async () => {
      const page = 'certificates.md#'
      const steps = stepsOf(
        `${page}replace-the-ca`,
        'create',
        'trust',
        'client',
        'switch',
        'distrust',
      )
      const nodes = [n1, n2, n4]
      const endpoints = nodes.map(({ host }) => `${host.address}:2379`).join()
      const onAll = (commands: string) => Promise.all(nodes.map((each) => each.run(commands)))
      const allShow = async (text: string) => {
        for (const name of ['n1', 'n2', 'n4']) await shows(n1, new RegExp(`${name} +${text}`))
      }
      cpSync(n1.path('/var/lib/plasma/certs'), own.path('/root/certs'), { recursive: true })
      await own.run(`export PLASMA_TOKEN=${token} PLASMA_ENDPOINTS=${endpoints}`)
      const oldLoad = await Load.start(own, 'certs/client')

      const [, newId, oldId = ''] =
        /ID (\w+), and the old one (\w+)/.exec(await own.run(steps.create)) ?? []
      for (const node of nodes)
        cpSync(own.path('/root/new-ca/for-nodes'), node.path('/root/for-nodes'), {
          recursive: true,
        })
      assert.match(await n1.run(`${steps.switch.split('\n')[0]} || true`), /lacks the new CA/)
      await onAll(steps.trust)
      await allShow(`its certificate is from ${oldId}; it trusts ${newId}`)
      await shows(n1, new RegExp(`${oldId} \\([1-9]`))
      await own.run(steps.client)
      const load = await Load.start(own, 'new-client/client')
      assert.deepEqual(await oldLoad.stop(), [])
      await onAll(steps.switch)
      await allShow(`its certificate is from ${newId}`)
      // This client trusts both CAs, but still has its old certificate.
      await own.run('cp new-client/ca.crt certs/')
      const forgotten = await Load.start(own, 'certs/client')
      await onAll(steps.distrust.replace('OLD', oldId))
      await forgotten.isLockedOut()

      await own.run('plasma cert client service-account/ci --dir new-ca --out ci')
      const stolen = await Load.start(own, 'ci/ci')
      const [ca, cert, key] = ['ca.crt', 'client.crt', 'client.key'].map(
        (file) => `new-client/${file}`,
      )
      await own.run(`export PLASMA_CACERT=${ca} PLASMA_CERT=${cert} PLASMA_KEY=${key}`)
      const { revoke, newKey } = stepsOf(`${page}revoke-a-certificate`, 'revoke', 'newKey')
      assert.match(await own.run(revoke), /service-account\/ci/)
      await stolen.isLockedOut()
      assert.match(await own.run(`plasma cert revoke ${cert} --yes || true`), /lock yourself out/)
      assert.match(await own.run(`plasma cert revoke ${newId} --yes || true`), /ID of a CA/)
      assert.deepEqual(await load.stop(), [])
      assert.doesNotMatch(await statusOn(n1), /certificate/)

      cpSync(n4.path('/var/lib/plasma/certs/n4.crt'), own.path('/root/n4.crt'))
      await own.run('plasma cert revoke n4.crt --yes')
      await shows(n1, /n4 +its certificate \w+ is revoked/)
      assert.match(await n4.run('plasma ready || true'), /may be revoked/)
      await n4.run(newKey.replace('n1', 'n4'))
      await n4.run('plasma ready --wait --timeout 60')
    })

    it('backups go on without the node that has taken the last one', async () => {
      const machines = { n1, n2, n4 }
      const last = (await bucket.nextBackup()).node as keyof typeof machines
      const survivor = last === 'n1' ? n2 : n1
      await own.run(`plasma member remove ${last}`)
      await machines[last].run(`until [ -e ~/plasma@${last}.ended ]; do sleep 0.1; done`)
      await bucket.nextBackup()
      assert.notEqual((await bucket.nextBackup()).node, last)
      await shows(survivor, /the last good backup is/)
    })

    it('restoring onto new machines, with only what was kept outside the cluster', async () => {
      const steps = stepsOf(
        'backup.md#restore',
        'init',
        'choose',
        'prepare',
        'restore',
        'start',
        'wait',
      )
      for (const machine of [n1, n2, n4]) await machine.powerOff()
      await own.run('rm -r certs new-ca new-client ci; unset PLASMA_CACERT PLASMA_CERT PLASMA_KEY')
      const machines: Machine[] = []
      for (const name of ['r1', 'r2', 'r3']) machines.push(await addMachine(name))
      const [first] = machines as [Machine]
      const init = steps.init
        .replace('RECIPIENT', await own.run('grep -o "age1.*" backup.key'))
        .replace('https://s3.example:9000', bucket.endpoint)
        .replaceAll(/10\.0\.0\.(\d)/g, (_, n) => machines[n - 1]?.host.address ?? '')
      await own.run(init)
      const [list = '', rehearse = ''] = steps.choose.split('\n')
      const url = JSON.parse(await own.run(list)).backups.at(-1).url
      assert.match(await own.run(rehearse.replace('URL', url)), /"lost"/)
      assert.equal(await own.run('find restored -name data'), '')
      for (const [i, machine] of machines.entries()) {
        await machine.run(steps.prepare)
        cpSync(own.path(`/root/restored/n${i + 1}`), machine.path('/var/lib/plasma'), {
          recursive: true,
        })
      }
      cpSync(own.path('/root/backup.key'), first.path('/root/backup.key'))
      await first.run(steps.restore.replace('URL', url))
      for (const machine of machines) await machine.run(steps.start)
      await first.run(`${steps.wait}; export PLASMA_TOKEN=${token}`)
      assert.match(await flare(first, 'n1', 'get greeting'), /hello/)
      await shows(first, /any one zone/)
      await shows(first, /effects.* paused/)
      await shows(first, /the last good backup is/)
    })
  })
})
