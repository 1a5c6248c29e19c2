/** Prints one row per request, with its decision and whether that was expected. */

import { styleText } from 'node:util'
import { CallFailed } from 'plasma-cluster/chainfire'
import type { User } from './user.ts'

/** Counts as denied if it returns false or the cluster rejects it. */
type Attempt = (user: User) => Promise<unknown>

const WIDTHS = [21, 6, 62]

export class Table {
  /** The number of unexpected decisions. */
  unexpected = 0
  #scenario = ''

  constructor() {
    this.#line('scenario', 'user', 'action', 'result')
  }

  begin(scenario: string): void {
    this.#scenario = scenario
  }

  expectAllowed(user: User, description: string, attempt: Attempt): Promise<void> {
    return this.#row(user, description, attempt, 'allowed')
  }

  expectDenied(user: User, description: string, attempt: Attempt): Promise<void> {
    return this.#row(user, description, attempt, 'denied')
  }

  async #row(user: User, description: string, attempt: Attempt, expected: string): Promise<void> {
    const decision = (await isAllowed(user, attempt)) ? 'allowed' : 'denied'
    if (decision !== expected) this.unexpected++
    const label = styleText(decision === 'allowed' ? 'green' : 'yellow', decision)
    const note = decision === expected ? '' : styleText('red', ` (expected ${expected})`)
    this.#line(this.#scenario, user.name, description, label + note)
    this.#scenario = ''
  }

  #line(...cells: readonly string[]): void {
    console.log(cells.map((cell, i) => cell.padEnd(WIDTHS[i] ?? 0)).join(' '))
  }
}

async function isAllowed(user: User, attempt: Attempt): Promise<boolean> {
  try {
    return (await attempt(user)) !== false
  } catch (error) {
    if (error instanceof CallFailed && error.outcome === 'refused') return false
    throw error
  }
}
