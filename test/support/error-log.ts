/** A log that keeps its error records, for tests that expect none or a particular one. */

import { inspect } from 'node:util'
import type { Log } from '../../src/base/ports.ts'

export class ErrorLog implements Log {
  readonly records: Record<string, unknown>[] = []

  debug(): void {}
  info(): void {}
  warn(): void {}

  error(fields: object, msg: string): void {
    this.records.push({ ...fields, msg })
  }

  /** The first records, for assertion messages; empty if there are none. */
  get text(): string {
    return this.records.length === 0 ? '' : inspect(this.records.slice(0, 3))
  }
}
