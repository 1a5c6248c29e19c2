/** Where the FlareDB client sends its calls by what nodes tell it, and that it leaves a leader that falls silent. */

import assert from 'node:assert/strict'
import { after, afterEach, before, beforeEach, describe, it } from 'node:test'
import type { Chainfire } from '../../src/api/chainfire/router/chainfire.ts'
import { createAsyncFlareRouter } from '../../src/api/flaredb/router/async-router.ts'
import type { Gate } from '../../src/api/gate/gate.ts'
import type { ClientDoor } from '../../src/api/server.ts'
import { connect, type FlareClient } from '../../src/client/flaredb/index.ts'
import { Code, Status } from '../../src/rpc/grpc/status.ts'
import { MEMBERSHIP, openDoorOver } from '../support/running-door.ts'
import { NODES, ScriptedRegions } from '../support/scripted-regions.ts'

const TRY_MS = 300

describe('a client of two nodes', { timeout: 30_000 }, () => {
  const names = NODES.slice(0, 2)
  let cluster: ScriptedRegions
  let doors: ClientDoor[]
  let endpoints: string[]
  let client: FlareClient
  /** The nodes that were asked for rows, one after the other. */
  const asked: string[] = []
  let silent: string | undefined
  let mayLook = true
  let looks = 0

  before(async () => {
    cluster = new ScriptedRegions().live()
    const range = async () => ({ ok: true, header: { term: 1 } })
    const members = () =>
      names.map((name, at) => {
        const clientUrls = [`http://${endpoints[at]}`]
        return { id: BigInt(at + 1), name, peerUrls: [], clientUrls, learner: false }
      })
    doors = await Promise.all(
      names.map((name) => {
        const gate: Gate = {
          admit({ method }) {
            if (method.name === 'Regions' && !mayLook) {
              looks++
              return new Status(Code.PERMISSION_DENIED, 'iam: denied: no')
            }
            if (method.name !== 'Get') return undefined
            asked.push(name)
            return name === silent ? new Promise(() => {}) : undefined
          },
        }
        return openDoorOver({ range } as unknown as Chainfire, {
          flare: createAsyncFlareRouter(cluster, { node: name, timeoutMs: 5_000 }),
          membership: { ...MEMBERSHIP, members },
          gate,
        })
      }),
    )
    endpoints = doors.map(({ port }) => `127.0.0.1:${port}`)
  })
  after(async () => {
    for (const door of doors) await door.close()
  })

  /** One that has found out that the second node leads. */
  beforeEach(async () => {
    cluster.region(1).leader = 'n2'
    silent = undefined
    client = connect({ endpoints })
    do {
      asked.length = 0
      await client.namespace().get('a')
    } while (asked[0] !== 'n2')
  })
  afterEach(() => client.close())

  it('leaves a leader that does not answer, though whoever leads now has nothing to tell', async () => {
    silent = 'n2'
    cluster.region(1).leader = 'n1'
    asked.length = 0
    for (let i = 0; i < 3; i++) await client.namespace().get('a', { tryMs: TRY_MS })
    assert.deepEqual(asked, ['n2', 'n1', 'n1', 'n1'])
  })

  it('does not ask for regions again where it may not see them', async (context) => {
    mayLook = false
    const guest = connect({ endpoints })
    context.after(() => {
      mayLook = true
      guest.close()
    })
    while (looks === 0) await guest.namespace().get('a')
    context.mock.timers.enable({ apis: ['Date'], now: Date.now() + 3_600_000 })
    for (let i = 0; i < 5; i++) await guest.namespace().get('a')
    assert.equal(looks, 1)
  })

  it('asks the endpoint that a call names, and no other', async () => {
    asked.length = 0
    await client.namespace().get('a', { endpoint: endpoints[0] as string })
    assert.deepEqual(asked, ['n1'])
  })
})
