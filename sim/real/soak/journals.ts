/** The durable actors of a soak test. A journal records its calls, and sends each to its copy. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { bundleActors } from '../../../src/cli/deploy/bundle.ts'
import type { PlasmaClient } from '../../../src/client/connect.ts'
import type { History } from '../history.ts'
import { AppliedOnce } from './applied-once.ts'

const sourceOf = (release: number): string => `
import { defineDurableActor, handler, query, z } from 'plasma-cluster/actors'

const state = z.object({ count: z.int().default(0), ids: z.array(z.int()).default([]) })
const read = query(z.void(), (state) => state)
const release = query(z.void(), () => ${release})
function record(state, id) {
  state.count++
  state.ids = [...state.ids.slice(-200), id]
}
export const copy = defineDurableActor({
  kind: 'copy', state, handlers: { read, add: handler(z.int(), record) },
})
const add = handler(z.object({ key: z.string(), id: z.int() }), (state, { key, id }, context) => {
  record(state, id)
  context.send(copy, key).add(id)
  return state.ids.slice(-30)
})
export const journal = defineDurableActor({ kind: 'journal', state, handlers: { read, release, add } })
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
  readonly #client: PlasmaClient
  readonly #history: History
  readonly #key: string
  readonly #checker = new AppliedOnce()
  #calls = 0

  constructor(client: PlasmaClient, history: History, key: string) {
    this.#client = client
    this.#history = history
    this.#key = key
  }

  /** Resolves with whether the call succeeded. Make one call at a time. */
  async add(): Promise<boolean> {
    const [key, id] = [this.#key, ++this.#calls]
    const send = () => this.#client.actors.call('journal', key, 'add', { key, id })
    const outcome = await this.#history.call(true, send as () => Promise<number[]>)
    const problem = this.#checker.check(id, outcome)
    if (problem !== undefined) {
      const message = `journal ${key}: ${problem}`
      this.#history.violations.push({ invariant: 'actors.calls', message, atUs: outcome.endUs })
    }
    return outcome.ok
  }

  /** Rejects unless every message has been applied once. */
  async compareWithCopy(): Promise<void> {
    const read = (kind: string) => this.#client.actors.call(kind, this.#key, 'read')
    const states = [await read('journal'), await read('copy')]
    if (!isDeepStrictEqual(states[0], states[1]))
      throw new Error(`journal ${this.#key} and its copy differ: ${JSON.stringify(states)}`)
  }
}
