/** The compatibility table accounts for every flag of etcd. */

// @covers src/node/config/schema.ts

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { matchesGlob } from 'node:path'
import { it } from 'node:test'
import { runProgram } from '../support/child.ts'
import { ETCD, unlessEtcd } from '../support/etcd.ts'

const PAGE = new URL('../../docs/reference/etcd-compatibility.md', import.meta.url)

it('the compatibility table has every flag of etcd', { skip: unlessEtcd() }, async () => {
  const { stdout, stderr } = await runProgram(ETCD, ['--help'])
  const flags: string[] = (stdout + stderr).match(/(?<=^ +)--[\w-]+/gm) ?? []
  assert.ok(flags.includes('--data-dir'))
  const [, section = ''] = readFileSync(PAGE, 'utf8').split('\n## Flags\n')
  const listed = section.match(/(?<=`)--[\w*-]+(?=`)/g) ?? []
  assert.deepEqual(
    flags.filter((flag) => !listed.some((pattern) => matchesGlob(flag, pattern))),
    [],
  )
})
