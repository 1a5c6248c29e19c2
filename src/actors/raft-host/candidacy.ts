/**
 * Campaigning while nobody leads, so many times: those who were asked may not have been there yet. Leaves to others whose
 * turn it is, and when the next time comes.
 */

import type { RaftMachine } from '../../core/raft/machine.ts'

export class Candidacy {
  readonly #raft: RaftMachine
  #left = 0

  constructor(raft: RaftMachine) {
    this.#raft = raft
  }

  /** It will campaign again if nobody leads by then. */
  get stands(): boolean {
    return this.#left > 0
  }

  begin(times: number): void {
    this.#left = times
    this.again()
  }

  again(): void {
    if (this.#left === 0) return
    const { leader, role } = this.#raft.core
    this.#left = leader === undefined ? this.#left - 1 : 0
    // Votes that are on their way count for this very campaign.
    if (leader === undefined && role !== 'candidate') this.#raft.step({ type: 'campaign' })
  }
}
