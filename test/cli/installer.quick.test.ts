/**
 * Which nodes the archive's installer starts, and what it reports. It runs on a directory that
 * stands for the machine. `test/cluster/guides.test.ts` runs it with real nodes.
 */

// @covers contrib/systemd

import assert from 'node:assert/strict'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { runProgram } from '../support/child.ts'

const SYSTEMD = join(import.meta.dirname, '../../contrib/systemd')

/**
 * The node `old` is enabled, and the node `broken` exits two seconds after the script began to
 * wait.
 */
const PROGRAMS = {
  plasma: 'echo 0.6.0',
  id: 'echo 0',
  setpriv: '',
  sleep: 'echo >>seconds',
  systemctl: `case $1 in
    restart) echo $2 >>restarted; : >seconds ;;
    is-enabled) [ $3 = plasma@old ] ;;
    is-active) [ $3 != plasma@broken ] || [ $(wc -l <seconds) -lt 2 ] ;;
  esac`,
}

/** `configs` has the texts of the files in /var/lib/plasma, by their names. */
async function install(t: TestContext, configs: Record<string, string>) {
  const root = mkdtempSync(join(tmpdir(), 'plasma-installer-'))
  t.after(() => rmSync(root, { recursive: true }))
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text, { mode: 0o755 })
  }
  const script = readFileSync(join(SYSTEMD, 'install'), 'utf8')
  write('installer', script.replaceAll(/\/(usr\/local|etc|var)\//g, `${root}$&`))
  write('restarted', '')
  cpSync(SYSTEMD, join(root, 'contrib/systemd'), { recursive: true })
  mkdirSync(join(root, 'etc/systemd/system'), { recursive: true })
  for (const [name, text] of Object.entries(PROGRAMS)) write(name, `#!/bin/sh\n${text}\n`)
  for (const [name, text] of Object.entries(configs)) write(`var/lib/plasma/${name}`, text)
  const env = { PATH: `${root}:${process.env.PATH}` }
  const result = await runProgram('sh', ['installer'], { cwd: root, env })
  return { ...result, restarted: readFileSync(join(root, 'restarted'), 'utf8').match(/\S+/g) ?? [] }
}

const skip = process.platform !== 'linux'

test('starts the configs of nodes, and those whose units are enabled', { skip }, async (t) => {
  const { code, stderr, restarted } = await install(t, {
    'app.yaml': 'cluster:\n  node: n1\n',
    'n1.yaml': '# A node.\nnode: n1\n',
    'old.yaml': '{ "node": "old" }',
  })
  assert.deepEqual([code, stderr, restarted], [0, '', ['plasma@n1', 'plasma@old']])
})

test('says that it has found no config', { skip }, async (t) => {
  for (const configs of [{}, { 'app.yaml': 'cluster: {}\n' }]) {
    const { code, stdout, restarted } = await install(t, configs)
    assert.deepEqual([code, restarted], [0, []])
    assert.match(stdout, /no node was started/)
  }
})

test('fails at a node that exits, and leaves the next one running', { skip }, async (t) => {
  const { code, stdout, stderr, restarted } = await install(t, {
    'broken.yaml': 'node: broken\n',
    'n2.yaml': 'node: n2\n',
  })
  assert.deepEqual([code, restarted], [1, ['plasma@broken']])
  assert.doesNotMatch(stdout, /started/)
  assert.match(stderr, /plasma@broken has exited .* journalctl -u plasma@broken/)
})
