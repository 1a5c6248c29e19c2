/** The failures of an import. */

import { EXIT } from '../output.ts'

const EXIT_CODES = {
  'not-empty': EXIT.refused,
  'other-source': EXIT.refused,
  'not-running': EXIT.refused,
  superseded: EXIT.refused,
  rejected: EXIT.refused,
  mismatch: EXIT.mismatch,
  'source-busy': EXIT.mismatch,
  'source-changed': EXIT.mismatch,
  unavailable: EXIT.unavailable,
}

/** Ends the command. The message says what to do. */
export class ImportError extends Error {
  readonly reason: keyof typeof EXIT_CODES

  constructor(reason: ImportError['reason'], text: string) {
    super(text)
    this.reason = reason
  }

  get exitCode(): number {
    return EXIT_CODES[this.reason]
  }
}

/** The revision that was being read has been compacted. */
export class Compacted extends Error {}

export const superseded = (): ImportError =>
  new ImportError('superseded', 'another "plasma import" has taken over')

export const START_OVER = 'import into a new Plasma cluster, or end this import with --abort'
