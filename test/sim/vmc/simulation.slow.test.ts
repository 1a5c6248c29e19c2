// @covers apps/vmc

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { simulate } from 'plasma-cluster/sim'
import { IS_FULL_TIER } from '../../support/tier.ts'
import { vmcSimulation } from './simulation.ts'

const directory = mkdtempSync(join(tmpdir(), 'plasma-vmc-sim-'))
after(() => rmSync(directory, { recursive: true, force: true }))

test('a VM never runs twice, and reaches its desired state', async () => {
  let failovers = 0
  const simulation = vmcSimulation({
    onChecked: (datacenter) => (failovers += datacenter.failovers),
  })
  await simulate({ ...simulation, seeds: IS_FULL_TIER ? 12 : 6 })
  assert.ok(failovers > 0, 'no VM moved to another host')
})

test('the checks notice a fence command that leaves the host running', async () => {
  const simulation = vmcSimulation({ fence() {} })
  await assert.rejects(
    simulate({ ...simulation, seeds: 10, shrinkMs: 0, directory }),
    /runs on h\d, although that run has ended/,
  )
})
