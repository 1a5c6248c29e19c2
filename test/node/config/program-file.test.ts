/** The config files of programs that use `plasma-cluster/cli`. */

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, it } from 'node:test'
import { z } from 'zod'
import {
  clusterSection,
  connectOptionsOfSection,
  loadConfigFile,
} from '../../../src/cli/service/environment.ts'

const directory = mkdtempSync(join(tmpdir(), 'plasma-program-'))
after(() => rmSync(directory, { recursive: true }))
const file = join(directory, 'a.yaml')
const schema = z.strictObject({
  cluster: clusterSection,
  disks: z
    .array(z.strictObject({ path: z.string() }))
    .min(1, { error: 'must list a disk' })
    .optional(),
})

function load(text: string) {
  writeFileSync(file, text)
  return connectOptionsOfSection(loadConfigFile(file, schema).cluster, file)
}

it('reads the token relative to the config file, and expands variables', () => {
  writeFileSync(join(directory, 'key'), 'secret\n')
  const options = load(`cluster: { endpoints: ["\${PLASMA_UNSET:-a}:1"], tokenFile: key }`)
  assert.deepEqual(options, { endpoints: ['a:1'], tls: undefined, token: 'secret' })
})

it('reports each problem with its line and a fix', () => {
  const valid = 'cluster:\n  endpoints: [a:1]\n'
  writeFileSync(join(directory, 'empty'), '')
  const cases = [
    ['', /a\.yaml:1: cluster: is missing; set endpoints, cacert/],
    [
      `${valid}  tokenfile: a`,
      /a\.yaml:3: cluster\.tokenfile: unknown key; did you mean tokenFile/,
    ],
    [`${valid}disks:\n  - pth: a`, /a\.yaml:4: disks\.0\.pth: unknown key; did you mean path/],
    [`${valid}disks: []`, /a\.yaml:3: disks: must list a disk, not \[\]/],
    ['cluster:\n  endpoints: [a]', /a\.yaml:2: cluster\.endpoints\.0: must be a list of host:port/],
    [`${valid}  tokenFile: none`, /cannot read cluster\.tokenFile .*none \(ENOENT\)/],
    [`${valid}  tokenFile: empty`, /must contain an API key/],
    [`${valid}  cert: key`, /cluster\.cert and cluster\.key must be used together/],
  ] as const
  for (const [text, expected] of cases) assert.throws(() => load(text), expected)
})
