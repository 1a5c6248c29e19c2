/** The hypervisor against real QEMU, with software emulation. */

// @covers apps/vmc/qemu

import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, type TestContext, test } from 'node:test'
import type { DiskKind, Guest, Launch } from '../../../apps/vmc/hypervisor.ts'
import { SHARED_MARKER } from '../../../apps/vmc/qemu/disks.ts'
import { kvmWorks, QemuHypervisor } from '../../../apps/vmc/qemu/hypervisor.ts'
import type { QemuOptions } from '../../../apps/vmc/qemu/options.ts'
import { findProcesses, identify, kill } from '../../../apps/vmc/qemu/processes.ts'
import { bootSector, POWER_OFF } from '../../../apps/vmc/qemu/test-image.ts'
import { until } from '../../support/cluster.ts'
import { findOnPath, unlessInstalled } from '../../support/etcd.ts'
import { recordingLog } from '../../support/recording-log.ts'

const QEMU = 'qemu-system-x86_64'
const skip = unlessInstalled(...[QEMU, 'qemu-img'].map(findOnPath))
const NEVER = new AbortController().signal

function launchOf(kind: DiskKind, changes: Partial<Launch> = {}): Launch {
  const runId = randomBytes(16).toString('hex')
  const disk = { kind, id: '../a,b/vm' }
  return { runId, disk, image: 'tiny', cpus: 1, memoryMiB: 16, ...changes }
}

async function processesOf({ runId }: Launch) {
  return (await findProcesses('plasma-vmc-')).filter(({ name }) => name.endsWith(runId))
}

async function pidOf(launch: Launch): Promise<number> {
  return (await processesOf(launch))[0]!.pid
}

/** A host whose paths are too long for a socket, and contain characters that QEMU's options use. */
function hostOf(t: TestContext) {
  const root = fs.mkdtempSync(join(tmpdir(), `vmc secret,a=b:${'x'.repeat(110)}`))
  const [data, images, shared] = ['data', 'images', 'shared'].map((name) => {
    fs.mkdirSync(join(root, name))
    return join(root, name)
  }) as [string, string, string]
  fs.writeFileSync(join(images, 'tiny.raw'), bootSector('hello'))
  fs.writeFileSync(join(shared, SHARED_MARKER), '')
  const machine = randomBytes(16).toString('hex')
  const opened: QemuHypervisor[] = []
  const open = (changes: Partial<QemuOptions> = {}) => {
    const hypervisor = new QemuHypervisor({
      machine,
      dataDirectory: data,
      imageDirectory: images,
      sharedDirectory: shared,
      qemu: QEMU,
      qemuImg: 'qemu-img',
      accelerator: 'tcg',
      bridge: undefined,
      log: recordingLog(),
      ...changes,
    })
    opened.push(hypervisor)
    return hypervisor
  }
  t.after(async () => {
    for (const hypervisor of opened) hypervisor.close()
    for (const found of await findProcesses('plasma-vmc-')) {
      try {
        if (fs.readlinkSync(`/proc/${found.pid}/cwd`).startsWith(root)) kill(found)
      } catch {}
    }
    fs.rmSync(root, { recursive: true, maxRetries: 3 })
  })
  const script = (body: string) => {
    const path = join(root, randomBytes(4).toString('hex'))
    fs.writeFileSync(path, `#!/bin/sh\n${body}\n`, { mode: 0o755 })
    return path
  }
  /** Adds an image that runs 16-bit code, and then halts. */
  const addImage = (name: string, code: string) => {
    const image = Buffer.from(bootSector(''))
    image.write(`${code} fa f4`.replaceAll(' ', ''), 'hex')
    fs.writeFileSync(join(images, `${name}.img`), image)
  }
  const files = (name: string) => fs.readdirSync(join(data, name))
  return { machine, root, data, images, shared, open, script, addImage, files }
}

async function expectOutput(guest: Guest, expected: string): Promise<void> {
  let output = ''
  await until(
    30_000,
    () => `the console shows ${JSON.stringify(output)}`,
    () => {
      output += Buffer.from(guest.readConsole(expected.length - output.length)).toString('latin1')
      return output.length >= expected.length
    },
  )
  assert.equal(output, expected)
}

async function expectEcho(guest: Guest): Promise<void> {
  guest.writeConsole(Buffer.from('ping'))
  await expectOutput(guest, 'ping')
}

async function boot(hypervisor: QemuHypervisor, launch: Launch, count = 1): Promise<Guest> {
  const guest = await hypervisor.start(launch, NEVER)
  await expectOutput(guest, `hello\r\nboot ${count}\r\n`)
  return guest
}

async function expectFailure(result: Promise<unknown>, pattern: RegExp): Promise<void> {
  await assert.rejects(result, ({ message }: Error) => {
    assert.match(message, pattern)
    assert.doesNotMatch(message, /secret|xxx|\n/)
    return message.length <= 200
  })
}

describe('QEMU', { skip, concurrency: 3, timeout: 120_000 }, () => {
  test('a later agent adopts running, stopped and powered-off guests', async (t) => {
    const host = hostOf(t)
    const first = host.open()
    const launches = [0, 1, 2, 3].map(() => launchOf('ephemeral'))
    const [running, off, stuck, resumed] = launches as [Launch, Launch, Launch, Launch]
    const guests = await Promise.all(launches.map((launch) => boot(first, launch)))
    guests[1]!.writeConsole(Uint8Array.of(POWER_OFF))
    first.close()
    for (const launch of [stuck, resumed]) process.kill(await pidOf(launch), 'SIGSTOP')
    assert.equal((await hostOf(t).open().adopt()).size, 0)

    const adopted = await host.open().adopt()
    const guestOf = ({ runId }: Launch) => adopted.get(runId)!
    assert.equal(adopted.size, 4)
    assert.equal(await guestOf(off).ended, undefined)
    await expectEcho(guestOf(running))
    guestOf(stuck).kill()
    assert.equal(await guestOf(stuck).ended, undefined)
    assert.deepEqual(await processesOf(stuck), [])
    guestOf(resumed).powerDown()
    process.kill(await pidOf(resumed), 'SIGCONT')
    assert.equal(await guestOf(resumed).ended, undefined)
    process.kill(await pidOf(running), 'SIGKILL')
    assert.equal(await guestOf(running).ended, 'QEMU exited unexpectedly')
    assert.deepEqual(host.files('runs'), [])
  })

  test('a process whose agent died right after spawning it never runs the guest', async (t) => {
    const host = hostOf(t)
    const launch = launchOf('local')
    const qemu = host.script(`kill -9 $PPID; exec ${QEMU} "$@"`)
    const options = {
      machine: host.machine,
      dataDirectory: host.data,
      imageDirectory: host.images,
      accelerator: 'tcg',
    }
    const module = new URL('../../../apps/vmc/qemu/hypervisor.ts', import.meta.url)
    const code = `const { QemuHypervisor } = await import(${JSON.stringify(module)})
      await new QemuHypervisor(${JSON.stringify({ ...options, qemu, qemuImg: 'qemu-img' })})
        .start(${JSON.stringify(launch)}, new AbortController().signal)`
    const args = ['--conditions=plasma-source', '--input-type=module', '-e', code]
    const agent = spawn(process.execPath, args, { stdio: 'inherit' })
    assert.deepEqual(await once(agent, 'exit'), [null, 'SIGKILL'])
    await until(30_000, String, async () => (await processesOf(launch)).length === 1)

    const hypervisor = host.open()
    // On a busy machine, adopt() returns the process before its state is known.
    await (await hypervisor.adopt()).get(launch.runId)?.ended
    assert.deepEqual(await processesOf(launch), [])
    await boot(hypervisor, launchOf('local', { image: undefined }), 1)
  })

  for (const kind of ['local', 'shared'] as const) {
    test(`a ${kind} disk keeps its contents until it is erased`, async (t) => {
      const host = hostOf(t)
      const hypervisor = host.open()
      const launch = launchOf(kind)
      assert.equal(await hypervisor.hasDisk(launch.disk), false)
      const first = await boot(hypervisor, launch)
      await expectEcho(first)
      await expectFailure(hypervisor.start(launchOf(kind), NEVER), /another process/)
      first.writeConsole(Uint8Array.of(0x21, POWER_OFF))
      assert.equal(await first.ended, undefined)
      await expectOutput(first, '!')
      assert.deepEqual(await processesOf(launch), [])

      const second = await boot(hypervisor, launchOf(kind), 2)
      second.powerDown()
      assert.equal(await second.ended, undefined)
      assert.equal(await hypervisor.hasDisk(launch.disk), true)
      await hypervisor.eraseDisk(launch.disk)
      await hypervisor.eraseDisk(launch.disk)
      const missing = hypervisor.start(launchOf(kind, { image: undefined }), NEVER)
      await expectFailure(missing, /disk is missing/)
      assert.deepEqual([...host.files('runs'), ...host.files('disks')], [])
      assert.deepEqual(fs.readdirSync(host.shared), [SHARED_MARKER])
    })
  }

  test('an ephemeral disk ends with its run, also if a script starts QEMU', async (t) => {
    const host = hostOf(t)
    const launch = launchOf('ephemeral')
    const guest = await boot(host.open({ qemu: host.script(`${QEMU} "$@"; true`) }), launch)
    assert.equal((await processesOf(launch)).length, 2)
    process.kill(await pidOf(launch), 'SIGKILL')
    assert.equal(await guest.ended, 'QEMU exited unexpectedly: killed by SIGKILL')
    assert.deepEqual(await processesOf(launch), [])
    assert.deepEqual([...host.files('runs'), ...host.files('disks')], [])
  })

  test('a reboot continues the run, and a panic or a suspension ends it', async (t) => {
    const host = hostOf(t)
    // Send 'r', and reset through port 0xcf9.
    host.addImage('reboot', 'baf803 b072 ee baf90c b006 ee')
    // Write to the pvpanic device.
    host.addImage('panic', 'ba0505 b001 ee')
    // Enter the ACPI state S3.
    host.addImage('suspend', 'ba0406 b80024 ef')
    const start = (image: string) => host.open().start(launchOf('ephemeral', { image }), NEVER)
    await expectOutput(await start('reboot'), 'rr')
    assert.equal(await (await start('panic')).ended, "the guest's kernel panicked")
    assert.match(String(await (await start('suspend')).ended), /in the state suspended/)
  })

  test('only the last 64 KiB of output are kept', async (t) => {
    const host = hostOf(t)
    // Send 'a' 65,536 times and then 'z' through the image's routine at 0x86, and power off.
    host.addImage('flood', '31c9 b061 e87f00 e2fb b07a e87800 ba0406 b80020 ef')
    const guest = await host.open().start(launchOf('ephemeral', { image: 'flood' }), NEVER)
    assert.equal(await guest.ended, undefined)
    assert.ok(Buffer.from(guest.readConsole(1e6)).equals(Buffer.from(`${'a'.repeat(65_535)}z`)))
  })

  test('hostile input reaches neither a path nor an option', async (t) => {
    const host = hostOf(t)
    const hypervisor = host.open()
    const start = (changes: Partial<Launch>) => hypervisor.start(launchOf('local', changes), NEVER)
    fs.writeFileSync(join(host.root, 'x.raw'), bootSector('outside'))
    for (const image of ['../x', './tiny', 'a,file=/etc/passwd', '-x', '', '\0\n'.repeat(500)]) {
      await expectFailure(start({ image }), /has no image/)
    }
    await expectFailure(start({ runId: '../disks' }), /run ID/)
    // @ts-expect-error: not a number
    await expectFailure(start({ cpus: '1,maxcpus=2' }), /CPUs/)
    await expectFailure(start({ memoryMiB: Number.NaN }), /memory/)
    fs.renameSync(join(host.images, 'tiny.raw'), join(host.images, '-a,file=b.raw'))
    await boot(hypervisor, launchOf('local', { image: '-a,file=b' }))
  })

  test("an image's format comes from its extension", async (t) => {
    const host = hostOf(t)
    const qemuImg = (...args: string[]) => execFileSync('qemu-img', args, { cwd: host.images })
    qemuImg('create', '-f', 'qcow2', '-F', 'raw', '-b', join(host.images, 'tiny.raw'), 'fake.raw')
    const guest = await host.open().start(launchOf('local', { image: 'fake' }), NEVER)
    guest.kill()
    await guest.ended
    const disk = join(host.data, 'disks', host.files('disks')[0]!)
    qemuImg('compare', '-f', 'raw', '-F', 'qcow2', 'fake.raw', disk)

    qemuImg('convert', '-f', 'raw', '-O', 'qcow2', 'tiny.raw', 'real.qcow2')
    await boot(host.open(), launchOf('ephemeral', { image: 'real' }))
    fs.copyFileSync(join(host.images, 'tiny.raw'), join(host.images, 'wrong.qcow2'))
    const wrong = host.open().start(launchOf('ephemeral', { image: 'wrong' }), NEVER)
    await expectFailure(wrong, /^cannot create the disk: .*not in qcow2 format$/)
  })

  test('a failed start has a short message without paths, and leaves nothing', async (t) => {
    const host = hostOf(t)
    const fail = (text: string) => host.script(`echo "${text}" >&2; exit 1`)
    const cases: [Partial<QemuOptions>, DiskKind, RegExp][] = [
      [{ sharedDirectory: undefined }, 'shared', /no shared directory/],
      [{ sharedDirectory: host.images }, 'shared', /not mounted/],
      [{ imageDirectory: join(host.root, 'none') }, 'local', /no such file/],
      [{ qemuImg: fail('error while writing: No space left on device') }, 'local', /is full$/],
      [{ qemu: join(host.root, 'none') }, 'ephemeral', /ENOENT/],
      [
        { qemu: fail(`first\nno /opt/secret/bios ${'y'.repeat(300)}`) },
        'ephemeral',
        /: no <path> y/,
      ],
      [{ qemu: host.script(`exec ${QEMU} "$@" -device none`) }, 'ephemeral', /not a valid device/],
      [{ bridge: 'no-such-bridge' }, 'ephemeral', /bridge|tun|<path>/],
    ]
    for (const [options, kind, pattern] of cases) {
      const launch = launchOf(kind)
      await expectFailure(host.open(options).start(launch, NEVER), pattern)
      assert.deepEqual(await processesOf(launch), [])
      assert.deepEqual([...host.files('runs'), ...host.files('disks')], [])
    }
    await expectFailure(host.open(cases[1]![0]).eraseDisk(launchOf('shared').disk), /not mounted/)
    assert.equal(await kvmWorks(host.script('true')), false)
  })

  test('a cancelled start ends the program that it waits for', async (t) => {
    for (const program of ['qemuImg', 'qemu']) {
      const host = hostOf(t)
      const pidFile = join(host.root, 'pid')
      const hang = host.script(`echo $$ > "$0.pid"; mv "$0.pid" "${pidFile}"; exec sleep 100`)
      const controller = new AbortController()
      const result = host.open({ [program]: hang }).start(launchOf('ephemeral'), controller.signal)
      await until(30_000, String, () => fs.existsSync(pidFile))
      controller.abort()
      await expectFailure(result, /cancelled/)
      assert.equal(identify(Number(fs.readFileSync(pidFile, 'utf8'))), undefined)
      assert.deepEqual(host.files('runs'), [])
    }
  })

  test('adoption removes what an interrupted copy has left', async (t) => {
    const host = hostOf(t)
    const qemuImg = host.script('for last; do :; done; echo "$last" > "$0.path"; exit 1')
    await assert.rejects(host.open({ qemuImg }).start(launchOf('local'), NEVER))
    fs.writeFileSync(fs.readFileSync(`${qemuImg}.path`, 'utf8').trim(), '')
    fs.mkdirSync(join(host.data, 'runs', launchOf('local').runId))
    assert.equal((await host.open().adopt()).size, 0)
    assert.deepEqual([...host.files('runs'), ...host.files('disks')], [])
  })
})
