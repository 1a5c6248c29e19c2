/** Times on the command line and in files. */

const ISO_8601 = /^(\d{4}-\d\d-\d\d)(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)?)?$/i

/**
 * Milliseconds since 1970 of an ISO 8601 date or time; NaN for anything else. `Date.parse` alone
 * would read `5` as May 2001, and February 30 as a day in March.
 */
export function parseTime(text: string): number {
  const [, date] = ISO_8601.exec(text) ?? []
  const exists = date !== undefined && new Date(date).toJSON()?.startsWith(date)
  return exists ? Date.parse(text) : Number.NaN
}
