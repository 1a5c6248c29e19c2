/**
 * `plasma bug-report` on a cluster into which secrets and data were planted, wherever a report
 * could pick them up.
 */

// @covers src/node/diagnostics src/formats/bug-report.ts src/actors/diagnostics src/api/membership/diagnostics.ts src/cli/membership/bug-report.ts src/node/telemetry

import assert from 'node:assert/strict'
import { globSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../src/client/connect.ts'
import { connect as connectFlare } from '../../src/client/flaredb/index.ts'
import { runProgram } from '../support/child.ts'
import { CERTIFICATES, SECRET, until } from '../support/cluster.ts'
import { createFirstAdministrator, startIamCluster } from '../support/iam-cluster.ts'
import { PLASMA } from '../support/program.ts'

const WAIT_MS = 60_000
/** Every planted text has this word. */
const MARK = 'planted'

const ACTORS = `import { defineDurableActor, defineEffect, handler, z } from 'plasma-cluster/actors'
const leak = defineEffect({
  name: 'leak', input: z.string(), output: z.void(), retry: { backoffMs: 50, maxBackoffMs: 50 },
  async run(value) {
    console.log(value)
    for (const end = Date.now() + 20; Date.now() < end; ) new RegExp(value + '.*x+y').test(value.repeat(200))
    throw new TypeError('cannot charge ' + value + '\\n    at ' + value + ' (/' + value + ':1:1)')
  },
})
export const leaky = defineDurableActor({
  kind: 'leaky', state: z.object({ value: z.string().default('') }),
  results: { leaked: { of: leak, run() {} } },
  handlers: {
    keep: handler(z.string(), (state, value, context) => {
      state.value = value
      context.log.warn(value, { [value]: value })
      context.run(leak, value, { onResult: 'leaked' })
    }),
    fail: handler(z.string(), (_, value) => { throw new RangeError(value) }),
  },
})`

test('a bug report has all nodes and threads, needs no majority, and leaks nothing', {
  timeout: 300_000,
}, async (t) => {
  const iam = await startIamCluster({
    tls: true,
    sets: [
      ...['shards=1', 'userThreads=1', 'log.level=debug'],
      ...['backup.s3.url=s3://b/p', 'backup.intervalSeconds=1'],
      `backup.s3.endpoint=http://user:${MARK}@127.0.0.1:1/?key=${MARK}`,
      ...[`backup.s3.accessKeyId=${MARK}`, 'backup.s3.secretAccessKeyFile=none'],
    ],
  })
  const { cluster } = iam
  const token = await createFirstAdministrator(iam)
  const options = { endpoints: cluster.endpoints, tls: cluster.tls, token, timeoutMs: WAIT_MS }
  const [client, db] = [connect(options), connectFlare(options)]
  t.after(() => {
    client.close()
    db.close()
    return cluster.stop()
  })
  const plasma = (args: readonly string[], key = token) =>
    runProgram(process.execPath, [PLASMA, ...args], {
      cwd: cluster.directory,
      env: { ...cluster.environment, PLASMA_TOKEN: key },
      timeoutMs: 2 * WAIT_MS,
    })

  writeFileSync(join(cluster.directory, 'actors.ts'), ACTORS)
  const deployed = await plasma(['deploy', 'actors.ts'])
  assert.equal(deployed.code, 0, deployed.stderr)
  await client.kv.put(`${MARK}-key`, `${MARK}-value`)
  await db.namespace().put(`${MARK}-key`, `${MARK}-value`)
  await db.admin.split(1n, [`${MARK}-bound`])
  await client.actors.call('leaky', `${MARK}-actor`, 'keep', `${MARK}-input`)
  await assert.rejects(client.actors.call('leaky', `${MARK}-actor`, 'fail', `${MARK}-error`))
  const { ticket } = await client.invites.create()
  const logs = () => [0, 1, 2].map((i) => cluster.child(i).output).join('\n')
  await until(
    WAIT_MS,
    logs,
    () => /cannot charge planted/.test(logs()) && /backup failed/.test(logs()),
  )

  const keys = globSync(join(cluster.directory, CERTIFICATES, '*.key'))
  const secrets = [
    ...[SECRET, MARK, Buffer.from(MARK).toString('hex'), token, ticket],
    ...keys.map((file) => readFileSync(file, 'utf8').split('\n')[1] ?? ''),
    ...cluster.nodes.map(({ data }) => readFileSync(join(data, 'key'), 'utf8').trim()),
  ]
  /** Returns the texts of a report by their paths, after checking that none has a secret. */
  function read(name: string): Map<string, string> {
    const cwd = join(cluster.directory, name)
    const files = new Map(
      globSync('**/*.*', { cwd }).map((path) => [path, readFileSync(join(cwd, path), 'utf8')]),
    )
    for (const [path, text] of files)
      for (const at of secrets.map((secret) => text.indexOf(secret)))
        assert.equal(at, -1, `${path} has ${text.slice(Math.max(0, at - 200), at + 100)}`)
    return files
  }

  assert.match((await plasma(['bug-report', 'denied'], '')).stderr, /nothing was collected/)
  const whole = await plasma(['bug-report', 'whole', '--profile-seconds', '1'])
  assert.equal(whole.code, 0, whole.stdout + whole.stderr)
  const files = read('whole')
  for (const node of ['n1', 'n2', 'n3']) {
    assert.match(files.get(`${node}/config.json`) ?? '', /"level": "debug"/)
    assert.match(files.get(`${node}/metrics.txt`) ?? '', /^plasma_turns_total/m)
    assert.match(files.get(`${node}/status.json`) ?? '', /"findings"/)
    assert.match(files.get(`${node}/log.jsonl`) ?? '', /"shard":1,.*"msg":"role"/)
    for (const thread of [0, 1, 2])
      assert.ok(
        JSON.parse(files.get(`${node}/thread-${thread}.cpuprofile`) ?? '{}').samples.length > 0,
      )
  }
  assert.match([...files.values()].join('\n'), /"effect":"leak".*"attempt of effect failed"/)

  await Promise.all([cluster.kill(1), cluster.kill(2)])
  writeFileSync(
    join(cluster.directory, 'n2.log'),
    logs().replaceAll(/^/gm, 'Jan 09 host plasma[7]: '),
  )
  await until(WAIT_MS, logs, () => /"policy-stale"/.test(cluster.child(0).output))
  const partial = await plasma([
    'bug-report',
    'partial',
    '--profile-seconds',
    '0',
    '--log',
    'n2.log',
  ])
  const { collected, missing } = JSON.parse(partial.stdout)
  assert.deepEqual([partial.code, collected, missing.length], [6, ['n1'], 2])
  const left = read('partial')
  assert.match(left.get('cluster-seen-by-n1.json') ?? '', /node-down/)
  assert.match(left.get('logs/1-n2.log') ?? '', /link is up/)
})
