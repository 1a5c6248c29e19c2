/** Runs the commands of docs/guides/recovery.md#quorum-loss, in order, on real processes. */

// @covers src/node/{offline,new-cluster}/** src/cli/offline src/{core,actors,cli}/flaredb/**/*recover*

import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../src/client/connect.ts'
import { connect as connectFlare, textOf } from '../../src/client/flaredb/index.ts'
import { Child, runProgram } from '../support/child.ts'
import { until } from '../support/cluster.ts'
import { codeBlocks } from '../support/guide.ts'
import { createFirstAdministrator, startIamCluster } from '../support/iam-cluster.ts'
import { PLASMA } from '../support/program.ts'

const WAIT_MS = 60_000

/** Runs command lines as the operator of the guide would. */
class Operator {
  readonly #remaining = codeBlocks('recovery.md#quorum-loss', 'sh').flatMap((block) =>
    block.split('\n'),
  )
  readonly #options: { cwd: string; env: Record<string, string>; timeoutMs: number }
  readonly #children: Child[] = []

  constructor(cwd: string, env: Record<string, string>) {
    this.#options = {
      cwd,
      env: { ...env, XDG_CONFIG_HOME: cwd, NO_COLOR: '1' },
      timeoutMs: WAIT_MS,
    }
  }

  get isDone(): boolean {
    return this.#remaining.length === 0
  }

  /** Takes the guide's next command. */
  next(expected: RegExp): string {
    const command = this.#remaining.shift() ?? ''
    assert.match(command, expected)
    return command
  }

  /** Returns the output. With `typed`, the command has a terminal. */
  async run(command: string, code = 0, typed?: string): Promise<string> {
    const line = shellLine(command)
    const result = await (typed === undefined
      ? runProgram('sh', ['-c', line], this.#options)
      : runProgram('script', ['-qec', line, '/dev/null'], { ...this.#options, input: typed }))
    assert.equal(result.code, code, `${command}\n${result.stdout}${result.stderr}`)
    return code === 0 ? result.stdout : result.stdout + result.stderr
  }

  start(command: string): Child {
    const child = new Child('sh', ['-c', shellLine(command)], {
      ...this.#options,
      exitWithParent: true,
    })
    this.#children.push(child)
    return child
  }

  async stop(): Promise<void> {
    await Promise.all(this.#children.map((child) => child.stop()))
  }
}

const shellLine = (command: string): string =>
  command.replace(/^plasma/, `exec "${process.execPath}" "${PLASMA}"`)

test('the guide recovers a cluster, and then a region', { timeout: 300_000 }, async (t) => {
  const iam = await startIamCluster({ sets: ['shards=0'] })
  const { cluster } = iam
  const token = await createFirstAdministrator(iam)
  const { endpoint, file, data } = cluster.node(0)
  const operator = new Operator(cluster.directory, {
    PLASMA_ENDPOINTS: endpoint,
    PLASMA_TOKEN: token,
  })
  const options = { endpoints: [endpoint], token, timeoutMs: WAIT_MS }
  const [client, db] = [connect(options), connectFlare(options)]
  t.after(async () => {
    client.close()
    db.close()
    await operator.stop()
    await cluster.stop()
  })
  const flareValue = async () =>
    textOf((await db.namespace().get('key'))?.value ?? new Uint8Array())
  await db.namespace().put('key', 'kept')
  await client.kv.put('key', 'kept')
  const oldTicket = (await operator.run('plasma invite --role store')).trim()
  const { accessToken } = await client.tokens.issue({
    proof: { $case: 'secret', value: token },
    scope: '',
  })
  const list = `plasma member list --token ${accessToken}`
  await operator.run(list)
  const oldId = (await cluster.status(0))?.clusterId
  await cluster.waitForCatchUp()

  const dryRun = operator.next(/--dry-run$/)
  const force = operator.next(/^plasma recover/)
  assert.match(await operator.run(force, 1), /is in use by process/)
  await cluster.child(0).stop()
  assert.match(
    await operator.run(`${force} --yes`, 1),
    /has not lost its majority: n2, n3 answered/,
  )
  const others = { ...options, endpoints: cluster.endpoints.slice(1) }
  const [lateClient, lateDb] = [connect(others), connectFlare(others)]
  const { revision } = await lateClient.kv.put('key', 'lost')
  const { first: timestamp } = await lateDb.timestamps(1)
  lateClient.close()
  lateDb.close()
  await Promise.all([cluster.kill(1), cluster.kill(2)])

  assert.partialDeepStrictEqual(JSON.parse(await operator.run(dryRun)), {
    oldClusterId: oldId,
    abandoned: ['n2', 'n3'],
    namespaces: [{ name: 'default', regions: 1, lost: [] }],
  })
  // The store is rewritten, but FORMAT cannot be.
  mkdirSync(join(data, 'FORMAT.new'))
  assert.match(await operator.run(`${force} --yes`, 1), /cannot be used/)
  rmdirSync(join(data, 'FORMAT.new'))
  const startNode = operator.next(/^plasma node/)
  assert.match(
    await operator.run(`${startNode} --set access=iam`, 1),
    /recovery .* is not finished/,
  )
  assert.match(await operator.run(force, 0, 'yes\n'), /n1 is now the only voter/)

  // cluster.nodes and links.bootstrap are left as they are, which must do no harm.
  const config = readFileSync(file, 'utf8').replace('access: open', 'access: iam')
  writeFileSync(file, `${config}shards: 2\nflare: { deadSeconds: 10 }\n`)
  await operator.start(startNode).waitForLine(/region recovery finished/, WAIT_MS)
  const oldNode = await cluster.startNode(1)
  const { kvs, revision: current } = await client.kv.get('key')
  assert.deepEqual(
    [textOf(kvs[0]?.value ?? new Uint8Array()), await flareValue()],
    ['kept', 'kept'],
  )
  assert.ok(current > revision && (await db.timestamps(1)).first > timestamp)
  await operator.run(operator.next(/fsck/))
  const resumesEffects = async (): Promise<void> => {
    assert.partialDeepStrictEqual(await client.actors.pauses(), [{ scope: 'all' }])
    await client.actors.resume({ scope: 'all', name: '' })
  }
  await resumesEffects()
  const audit = (action: string) =>
    operator.run(`plasma iam audit export --node admin --action ${action}`)
  assert.match(await audit('chainfire:cluster:*'), new RegExp(`forced from cluster ${oldId}`))
  assert.match(await audit('iam:keyring:replace'), /node n3 was removed/)
  assert.match(await operator.run(list, 1), /invalid auth token/)
  assert.match(await operator.run(`plasma join ${oldTicket} old`, 1), /cluster/)

  // The node joins as a store, so that its loss below costs a region its quorum, but not the
  // cluster.
  const invite = operator.next(/^plasma invite/).replace('voter', 'store')
  const ticket = (await operator.run(invite)).trim()
  await operator.run(
    operator.next(/^plasma join/).replace('TICKET /var/lib/plasma', `${ticket} n4`),
  )
  assert.match(readFileSync(join(cluster.directory, 'n4/n4.yaml'), 'utf8'), /zone=b/)
  const joiner = operator.start('plasma node -c n4/n4.yaml')
  await until(
    WAIT_MS,
    () => `n4 has no replica:\n${joiner.output}`,
    async () => {
      const { region } = await db.admin.explain(1n)
      return region?.peers.some(({ store, learner }) => store === 'n4' && !learner) === true
    },
  )
  const status = await cluster.status(0)
  assert.notEqual(status?.clusterId, oldId)
  assert.ok(
    !status?.links.some(({ name, connected }) => name === 'n2' && connected),
    oldNode.output,
  )

  await joiner.stop('SIGKILL')
  await until(
    WAIT_MS,
    () => 'n4 is still live',
    async () =>
      (await db.admin.stores()).stores.filter(({ contact }) => contact === 'live').length === 1,
  )
  assert.match(
    await operator.run(operator.next(/--dry-run$/), 6),
    /default .*\(start\) .* n1, up to/,
  )
  const recover = operator.next(/^plasma flare recover/)
  assert.match(await operator.run(recover, 1), /nothing was changed; .* confirm with --yes/)
  assert.match(await operator.run(recover, 1, 'no\n'), /nothing was changed/)
  assert.match(await operator.run(recover, 0, 'yes\n'), /all regions have a quorum/)
  await resumesEffects()
  assert.match(await audit('flare:region:recover'), /user\/root.*stores=n4/)
  await operator.run(operator.next(/^plasma member remove/))
  await operator.run(operator.next(/fsck/))
  await operator.run(operator.next(/--recreate$/))
  assert.equal(await flareValue(), 'kept')
  assert.ok(operator.isDone)
})
