/** `plasma init`, `up`, `invite` and `join` as a user types them, with TLS and IAM. */

// @covers joining tls src/cli/init src/cli/up.ts

import assert from 'node:assert/strict'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, it } from 'node:test'
import { Child, runProgram } from '../support/child.ts'
import { isAlive, until } from '../support/cluster.ts'
import { freePorts } from '../support/ports.ts'
import { PLASMA } from '../support/program.ts'

describe('a cluster that grows by invites', { timeout: 240_000 }, () => {
  const root = mkdtempSync(join(tmpdir(), 'plasma-invite-'))
  const children: Child[] = []
  after(async () => {
    await Promise.all(children.map((child) => child.stop()))
    rmSync(root, { recursive: true, force: true })
  })

  let token = ''
  /** Each machine is a directory. */
  function on(machine: string) {
    const cwd = join(root, machine)
    mkdirSync(cwd, { recursive: true })
    return { cwd, env: { XDG_CONFIG_HOME: cwd, PLASMA_TOKEN: token }, exitWithParent: true }
  }
  const run = (machine: string, ...args: string[]) =>
    runProgram(process.execPath, [PLASMA, ...args], { ...on(machine), timeoutMs: 90_000 })
  async function output(machine: string, ...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await run(machine, ...args)
    assert.equal(code, 0, stderr)
    return stdout.trim()
  }
  function start(machine: string, ...args: string[]): Child {
    const child = new Child(process.execPath, [PLASMA, ...args], on(machine))
    children.push(child)
    return child
  }
  async function freeListeners() {
    const [client, http, links] = await freePorts(3)
    return Object.entries({ client, http, links }).flatMap(([key, port]) => [
      '--set',
      `${key}.port=${port}`,
    ])
  }
  async function refusal(ticket: string, ...args: string[]): Promise<string> {
    const { code, stderr } = await run(
      'refused',
      'join',
      ticket,
      ...(await freeListeners()),
      ...args,
    )
    assert.equal(code, 1, stderr)
    return stderr
  }

  /** The flags for the node in the working directory. */
  function addressOf(node: string): string[] {
    const config = readFileSync(join(root, node, `${node}.yaml`), 'utf8')
    const [, port] = /client:.*?port: (\d+)/s.exec(config) ?? []
    const tls = `--cacert certs/ca.crt --cert certs/${node}.crt --key certs/${node}.key`
    return ['-e', `127.0.0.1:${port}`, ...tls.split(' ')]
  }

  let first: Child
  let ticket: string
  let joinedPid: number
  it('a node joins a new cluster and becomes a voter', async () => {
    await output('a', 'init', '--nodes', 'a', '--tls')
    const [client, http, links] = await freePorts(3)
    const file = join(root, 'a', 'a.yaml')
    const ports: Record<string, unknown> = { 2379: client, 8081: http, 24791: links }
    writeFileSync(
      file,
      readFileSync(file, 'utf8').replace(/port: (\d+)/g, (_, port) => `port: ${ports[port]}`),
    )
    first = start('a', 'up', '.')
    await first.waitForLine(/"msg":"ready"/, 60_000)
    ticket = await output('a', 'invite')
    const secret = /secret: (\S+)/.exec(readFileSync(file, 'utf8'))?.[1] as string
    assert.ok(!Buffer.from(ticket.slice('plasma1_'.length), 'base64url').includes(secret))
    const joiner = start('b', 'join', ticket, '--name', 'b', ...(await freeListeners()))
    await joiner.waitForLine(/"role":"voter","msg":"joined"/, 60_000)
    assert.match(joiner.output, /warning: .*voters/)
    await output('a', 'flare', 'put', 'key', 'value')
    const anonymous = await run('b', 'flare', 'get', 'key')
    assert.equal(anonymous.code, 1)
    assert.match(anonymous.stderr, /--token, PLASMA_TOKEN/)
    joinedPid = JSON.parse(await joiner.waitForLine(/"msg":"ready"/, 60_000)).pid
    await joiner.stop('SIGKILL')
  })

  it('the same command starts that node again', async () => {
    await until(
      30_000,
      () => 'the node outlived the command',
      () => !isAlive(joinedPid),
    )
    const again = start('b', 'join', ticket)
    await again.waitForLine(/"msg":"ready"/, 60_000)
    assert.doesNotMatch(again.output, /"msg":"joined"/)
  })

  it('used, revoked and truncated tickets are refused, and leave no files', async () => {
    assert.match(await refusal(ticket), /already used by node b/)
    assert.match(await refusal(ticket.slice(0, -9)), /truncated/)
    const created = JSON.parse(await output('a', 'invite', '--json'))
    assert.match(await refusal(created.ticket, '--name', 'b'), /already has a node named b/)
    await output('a', 'invite', 'revoke', created.invite.id)
    assert.match(await refusal(created.ticket), /was revoked/)
    assert.match(await output('a', 'invite', 'list'), /voter +used .* b\s.*voter +revoked/s)
    assert.deepEqual(readdirSync(join(root, 'refused'), { recursive: true }), ['data'])
  })

  it("a removal invalidates the node's bootstrap credential and tickets", async () => {
    const stale = await output('a', 'invite')
    const file = join(root, 'a/data/a/bootstrap-credential')
    const atB = addressOf('b')
    await output('b', 'iam', 'login', '--secret-file', file, ...atB)
    assert.equal(JSON.parse(await output('b', 'member', 'remove', 'a', ...atB)).complete, true)
    await first.exit
    await until(
      30_000,
      () => 'b has no bootstrap credential',
      () => existsSync(join(root, 'b/data/b/bootstrap-credential')),
    )
    const old = await run('b', 'invite', '--token', readFileSync(file, 'utf8').trim())
    assert.match(old.stderr, /invalid auth token/)
    rmSync(join(root, 'b/plasma'), { recursive: true })
    token = await output('b', 'iam', 'bootstrap', 'root')
    assert.match(await refusal(stale), /names a node that was removed/)
    assert.equal(
      JSON.parse(await output('b', 'invite', 'list', '--json')).invites.at(-1).state,
      'revoked',
    )
  })

  it('a node joins after the first is removed, and resumes with its key after a crash', async () => {
    const next = await output('b', 'invite', '--role', 'learner')
    const sets = await freeListeners()
    // A file in place of the certificates' directory makes the command fail after the redemption.
    writeFileSync(join(on('c').cwd, 'certs'), '')
    assert.equal((await run('c', 'join', next, ...sets)).code, 1)
    rmSync(join(root, 'c', 'certs'))
    await start('c', 'join', next, ...sets).waitForLine(/"role":"learner","msg":"joined"/, 60_000)
    const { members } = JSON.parse(await output('c', 'member', 'list'))
    assert.deepEqual(
      members.map(({ role }: { role: string }) => role),
      ['voter', 'learner'],
    )
    assert.match(
      await output('b', 'iam', 'audit', 'list', '--node', 'admin', ...addressOf('b')),
      /iam:keyring:replace/,
    )
  })
})
