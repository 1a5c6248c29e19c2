/** The failures of an import. */

/** Ends the command. The message says what to do. */
export class ImportError extends Error {
  readonly reason:
    | 'not-empty'
    | 'other-source'
    | 'not-running'
    | 'superseded'
    | 'rejected'
    | 'mismatch'
    | 'source-busy'
    | 'source-changed'
    | 'unavailable'

  constructor(reason: ImportError['reason'], text: string) {
    super(text)
    this.reason = reason
  }
}

/** The revision that was being read has been compacted. */
export class Compacted extends Error {}

export const superseded = (): ImportError =>
  new ImportError('superseded', 'another "plasma import" has taken over')

export const START_OVER = 'import into a new Plasma cluster, or end this import with --abort'
