/** The chore of a soak test that changes the nodes' config files, and has the nodes reload them. */

import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { parseDocument } from 'yaml'
import { retryFor } from '../../../src/cli/smoke/check.ts'
import type { RealCluster } from '../cluster.ts'
import { SERVE_TIMEOUT_MS } from '../suite.ts'
import { LASTING_NODE } from './schedule.ts'

/** Each reload raises this limit by one. The loads never come near it. */
const KEY = 'limits.maxWatchers'
const FIRST_VALUE = 50_000

export class Reloads {
  #value = FIRST_VALUE
  /** How often the lasting node has applied a new value. */
  #applied = 0

  /** Call it with each line that a node logs. */
  onLine(node: string, line: string): void {
    const isReload = node === LASTING_NODE && line.includes('"msg":"config reloaded"')
    if (isReload && JSON.parse(line).applied.includes(KEY)) this.#applied++
  }

  /** Reloads all running members. Rejects unless the lasting node applies the change. */
  async reload({ members, local }: RealCluster): Promise<void> {
    const appliedBefore = this.#applied
    this.#value++
    for (const node of members) {
      if (!node.isListening || node.files === undefined) continue
      this.#edit(node.files.file)
      local.processes.get(node.local)?.kill('SIGHUP')
    }
    await retryFor(SERVE_TIMEOUT_MS, async () => {
      if (this.#applied === appliedBefore) throw new Error(`${LASTING_NODE} did not apply ${KEY}`)
    })
  }

  #edit(file: string): void {
    const config = parseDocument(readFileSync(file, 'utf8'))
    config.setIn(KEY.split('.'), this.#value)
    writeFileSync(`${file}.new`, String(config), { mode: 0o600 })
    renameSync(`${file}.new`, file)
  }
}
