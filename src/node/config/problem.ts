/** Config errors. Each problem is one line with a location, a description and a fix. */

export interface ConfigProblem {
  /** `file:line`, `environment PLASMA_X` or `--set x`. */
  readonly location: string
  readonly path: string
  readonly message: string
  readonly fix?: string
}

/** A problem with one key, before its location is resolved. */
export interface Violation {
  readonly path: readonly string[]
  readonly message: string
  readonly fix: string
}

export class ConfigError extends Error {
  override readonly name = 'ConfigError'
  readonly problems: readonly ConfigProblem[]

  constructor(problems: readonly ConfigProblem[]) {
    super(problems.map(formatProblem).join('\n'))
    this.problems = problems
  }
}

export function formatProblem({ location, path, message, fix }: ConfigProblem): string {
  const subject = path === '' ? message : `${path}: ${message}`
  return `${location}: ${subject}${fix === undefined ? '' : `; ${fix}`}`
}

/** Returns the known word closest to a mistyped one, if any is close enough. */
export function nearest(word: string, known: readonly string[]): string | undefined {
  const ranked = known
    .map((candidate) => ({ candidate, distance: editDistance(word, candidate) }))
    .filter(({ candidate, distance }) => distance <= Math.max(2, candidate.length / 3))
    .sort((a, b) => a.distance - b.distance)
  return ranked[0]?.candidate
}

/** The case-insensitive Levenshtein distance. */
function editDistance(left: string, right: string): number {
  const a = left.toLowerCase()
  const b = right.toLowerCase()
  let row = Array.from({ length: b.length + 1 }, (_, i) => i)
  for (let i = 1; i <= a.length; i++) {
    const next = [i]
    for (let j = 1; j <= b.length; j++) {
      const change = (row[j - 1] as number) + (a[i - 1] === b[j - 1] ? 0 : 1)
      next.push(Math.min(change, (row[j] as number) + 1, (next[j - 1] as number) + 1))
    }
    row = next
  }
  return row[b.length] as number
}
