/** Prints one row per request, with its decision and whether that was expected. */

import { styleText } from 'node:util'
import { CallFailed } from 'plasma/chainfire'
import type { Person } from './person.ts'

/** Counts as denied if it returns false or the cluster rejects it. */
type Try = (who: Person) => Promise<unknown>

const WIDTHS = [21, 6, 62]

export class Table {
  /** The number of unexpected decisions. */
  surprises = 0
  #scenario = ''

  constructor() {
    this.#line('scenario', 'user', 'action', 'result')
  }

  begin(scenario: string): void {
    this.#scenario = scenario
  }

  may(who: Person, does: string, tries: Try): Promise<void> {
    return this.#row(who, does, tries, 'allowed')
  }

  mayNot(who: Person, does: string, tries: Try): Promise<void> {
    return this.#row(who, does, tries, 'denied')
  }

  async #row(who: Person, does: string, tries: Try, expected: string): Promise<void> {
    const answer = (await isAllowed(who, tries)) ? 'allowed' : 'denied'
    if (answer !== expected) this.surprises++
    const word = styleText(answer === 'allowed' ? 'green' : 'yellow', answer)
    const note = answer === expected ? '' : styleText('red', ` (expected ${expected})`)
    this.#line(this.#scenario, who.name, does, word + note)
    this.#scenario = ''
  }

  #line(...cells: readonly string[]): void {
    console.log(cells.map((cell, i) => cell.padEnd(WIDTHS[i] ?? 0)).join(' '))
  }
}

async function isAllowed(who: Person, tries: Try): Promise<boolean> {
  try {
    return (await tries(who)) !== false
  } catch (error) {
    if (error instanceof CallFailed && error.outcome === 'refused') return false
    throw error
  }
}
