/** The durable actors of a soak test. A journal records each call, sends it to its copy, and runs an effect. */

import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { bundleActors } from '../../../src/cli/deploy/bundle.ts'
import { connect, type PlasmaClient } from '../../../src/client/connect.ts'
import type { History } from '../history.ts'
import { AppliedOnce } from './applied-once.ts'

const CALLS_PER_CLIENT = 4
/** A client never acknowledges its last reply, which stays until it expires. It is 16 KiB in base64. */
const LAST_REPLY_BYTES = 12 * 1024

const sourceOf = (release: number): string => `
import { defineDurableActor, defineEffect, handler, query, z } from 'plasma-cluster/actors'

const state = z.object({
  count: z.int().default(0), ids: z.array(z.int()).default([]), openEffects: z.int().default(0),
})
const read = query(z.void(), (state) => state)
const release = query(z.void(), () => ${release})
function record(state, id) {
  state.count++
  state.ids = [...state.ids.slice(-200), id]
}
export const copy = defineDurableActor({
  kind: 'copy', state, handlers: { read, add: handler(z.int(), record) },
})
const notify = defineEffect({ name: 'notify', input: z.int(), output: z.void(), async run() {} })
const results = { notified: { of: notify, run(state) { state.openEffects-- } } }
const call = z.object({ key: z.string(), id: z.int(), padding: z.string() })
const add = handler(call, (state, { key, id, padding }, context) => {
  record(state, id)
  context.send(copy, key).add(id)
  state.openEffects++
  context.run(notify, id, { onResult: 'notified' })
  return { ids: state.ids.slice(-30), padding }
})
export const journal = defineDurableActor({ kind: 'journal', state, handlers: { read, release, add }, results })
`

/** Each release is different code. */
export async function deployJournals(client: PlasmaClient, directory: string, release: number) {
  const file = join(directory, 'journals.js')
  writeFileSync(file, sourceOf(release))
  const { nodes } = await client.deployments.deploy(await bundleActors(file), {})
  const failed = nodes.find(({ state }) => state === 'failed')
  if (failed) throw new Error(`${failed.node} does not run it: ${failed.error}`)
}

export class Journal {
  readonly #endpoints: readonly string[]
  readonly #history: History
  readonly #key: string
  readonly #checker = new AppliedOnce()
  #client: PlasmaClient
  #calls = 0

  constructor(endpoints: readonly string[], history: History, key: string) {
    this.#endpoints = endpoints
    this.#client = connect({ endpoints })
    this.#history = history
    this.#key = key
  }

  /** Resolves with whether the call succeeded. Make one call at a time. */
  async add(): Promise<boolean> {
    const [key, id] = [this.#key, ++this.#calls]
    const isLast = id % CALLS_PER_CLIENT === 0
    const padding = randomBytes(isLast ? LAST_REPLY_BYTES : 0).toString('base64')
    const outcome = await this.#history.call(true, async () => {
      const reply = await this.#client.actors.call('journal', key, 'add', { key, id, padding })
      return (reply as { ids: number[] }).ids
    })
    if (isLast) {
      this.#client.close()
      this.#client = connect({ endpoints: this.#endpoints })
    }
    const problem = this.#checker.check(id, outcome)
    if (problem !== undefined) {
      const message = `journal ${key}: ${problem}`
      this.#history.violations.push({ invariant: 'actors.calls', message, atUs: outcome.endUs })
    }
    return outcome.ok
  }

  /** Rejects unless every message and every effect's result has been applied once. */
  async compareWithCopy(): Promise<void> {
    const read = (kind: string) => this.#client.actors.call(kind, this.#key, 'read')
    const states = [await read('journal'), await read('copy')]
    if (!isDeepStrictEqual(states[0], states[1]))
      throw new Error(`journal ${this.#key} and its copy differ: ${JSON.stringify(states)}`)
  }

  close(): void {
    this.#client.close()
  }
}
