/** Which YAML files of a directory count as node configs. */

import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it, type TestContext } from 'node:test'
import { Command } from 'commander'
import { services } from '../../services.ts'
import { defineCommand } from '../../src/cli/config.ts'
import { loadNodeConfigs } from '../../src/cli/node-configs.ts'
import { format } from '../support/services.ts'

const NODE = `cluster: { name: c, secret: a-secret-that-is-long-enough, nodes: [n1] }
node: n1
data: data
client: { host: 127.0.0.1, port: 2379 }
http: { host: 127.0.0.1, port: 8081 }
links: { host: 127.0.0.1, port: 24791, bootstrap: [] }
access: open
`

function load(t: TestContext, texts: readonly string[]): string[] {
  const directory = mkdtempSync(join(tmpdir(), 'plasma-configs-'))
  t.after(() => rmSync(directory, { recursive: true }))
  mkdirSync(join(directory, 'directory.yaml'))
  for (const [i, text] of texts.entries()) writeFileSync(join(directory, `${i}.yaml`), text)
  return loadNodeConfigs(format, directory, []).map(({ config }) => config.node)
}

it('skips other YAML files', (t) => {
  const others = [
    '',
    '- a list',
    'services:\n  plasma:\n    node: n1',
    'apiVersion: v1\nkind: ConfigMap\ndata: { a: $UNSET }\n---\nkind: Pod',
    'cluster:\n  endpoints: [a:1]\ndata: data\nimages: images',
    'node: 24\nscript: test',
    'http: { routers: {} }',
    '{{ if .Values.template }}: [',
  ]
  assert.deepEqual(load(t, [...others, NODE]), ['n1'])
  assert.throws(() => load(t, others), /no config files/)
})

it('reports a node config with a mistake', (t) => {
  for (const [right, wrong] of [
    ['node:', 'nod:'],
    ['cluster:', 'clustr:'],
    ['node: n1\n', ''],
    ['] }', ''],
    ['data: data', 'a: 1\nb: 2\nc: 3\nd: 4\ne: 5\nf: 6'],
  ] as const) {
    const texts = [NODE, NODE.replace(right, wrong)]
    assert.throws(() => load(t, texts), { name: 'ConfigError', message: /1\.yaml/ })
  }
})

it("config check misses the other nodes' folders, but not their files on one machine", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'plasma-configs-'))
  const { exitCode } = process
  t.after(() => {
    process.exitCode = exitCode
    rmSync(directory, { recursive: true })
  })
  mkdirSync(join(directory, 'n1'))
  const text = NODE.replace('[n1]', '[n1, n2, n3]').replace('[]', '["127.0.0.1:24792"]')
  writeFileSync(join(directory, 'n1/n1.yaml'), text)
  const log = t.mock.method(console, 'log', () => {})
  async function check(target: string): Promise<string> {
    const config = new Command()
    await defineCommand(config, services)
    await config.parseAsync(['check', target, '--json'], { from: 'user' })
    return log.mock.calls.at(-1)?.arguments[0]
  }
  assert.match(await check(directory), /names n2, n3, for which there is no config here/)
  assert.match(await check(join(directory, 'n1')), /"errors": \[\],\s+"warnings": \[\]/)
})
