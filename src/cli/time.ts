/** Parses times in arguments and files. */

const ISO_8601 = /^(\d{4}-\d\d-\d\d)(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)?)?$/i

/**
 * Parses an ISO 8601 date or time into Unix milliseconds, or returns NaN. `Date.parse` alone would
 * read `5` as May 2001, and February 30 as a day in March.
 */
export function parseTime(text: string): number {
  const [, date] = ISO_8601.exec(text) ?? []
  const exists = date !== undefined && new Date(date).toJSON()?.startsWith(date)
  return exists ? Date.parse(text) : Number.NaN
}
