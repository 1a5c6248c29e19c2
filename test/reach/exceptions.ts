/** What the simulator's seeds need not reach, each with the reason. `matrix.ts` describes the names of the goals. */

export interface Exception {
  /** Glob patterns of goals. */
  readonly goals: readonly string[]
  readonly reason: string
}

export const EXCEPTIONS: readonly Exception[] = []
