/** The output of an import: a line that updates itself on a terminal, and otherwise JSON lines. */

import { createLogUpdate } from 'log-update'
import colors from 'picocolors'
import type { Phase, Report, Totals } from '../../client/import/report.ts'
import { jsonOf } from '../output.ts'
import { barOf } from '../progress.ts'

const RENDER_INTERVAL_MS = 100
const JSON_INTERVAL_MS = 1000

export class ConsoleReport implements Report {
  readonly #json: boolean
  readonly #render = createLogUpdate(process.stdout, { showCursor: true })
  #phase: Phase = 'listing'
  #total: number | undefined
  #done = 0
  #shownMs = Number.NEGATIVE_INFINITY
  #shown = ''

  constructor(json: boolean) {
    this.#json = json
  }

  begin(phase: Phase, total?: number): void {
    this.#phase = phase
    this.#total = total
    this.#done = 0
    this.#shownMs = Number.NEGATIVE_INFINITY
    this.add(0)
  }

  add(keys: number): void {
    this.#done += keys
    if (!this.#isDue()) return
    const [phase, done, total] = [this.#phase, this.#done, this.#total]
    const count = total ? `${barOf(done / total)}  ${done} of ${total}` : done
    this.#show({ phase, done, total }, `${phase}: ${count} keys`)
  }

  following({ revision, keys, leases }: Totals, sourceRevision: number): void {
    if (!this.#isDue()) return
    const behind = Math.max(0, sourceRevision - revision)
    this.#show(
      { phase: 'following', revision, behind, keys, leases },
      `following: revision ${revision}, ${behind} behind etcd, ${keys} keys, ${leases} leases`,
    )
  }

  event(event: string, fields: object, text: string): void {
    this.clear()
    console.log(this.#json ? jsonOf({ event, ...fields }) : text)
  }

  warn(text: string): void {
    this.clear()
    if (this.#json) console.log(jsonOf({ event: 'warning', text }))
    else console.error(colors.yellow(`plasma: warning: ${text}`))
  }

  error(reason: string, text: string): void {
    this.clear()
    console.error(this.#json ? jsonOf({ error: { reason, text } }) : `plasma: ${text}`)
  }

  clear(): void {
    if (!this.#json) this.#render.clear()
  }

  #isDue(): boolean {
    return performance.now() - this.#shownMs >= (this.#json ? JSON_INTERVAL_MS : RENDER_INTERVAL_MS)
  }

  #show(fields: object, text: string): void {
    this.#shownMs = performance.now()
    if (!this.#json) this.#render(text)
    else if (text !== this.#shown) console.log(jsonOf({ event: 'progress', ...fields }))
    this.#shown = text
  }
}
