/** Parsers for the arguments of `plasma sim`, and errors that are the user's to fix. */

import { InvalidArgumentError } from 'commander'

/** Printed without a stack trace. */
export class UsageError extends Error {
  override readonly name = 'UsageError'
}

export interface SeedRange {
  readonly from: number
  readonly to: number
}

export function parseSeed(text: string): number {
  if (!/^\d{1,15}$/.test(text))
    throw new InvalidArgumentError('A seed is a non-negative integer of at most 15 digits.')
  return Number(text)
}

export function parseSeeds(text: string): SeedRange {
  const [, first, last = first] = /^(\d{1,15})(?:\.\.(\d{1,15}))?$/.exec(text) ?? []
  const [from, to] = [Number(first), Number(last)]
  if (!(from <= to))
    throw new InvalidArgumentError('Give a seed such as 7, or an ascending range such as 1..100.')
  return { from, to }
}

/** Returns microseconds. The upper limit bounds the history, which stays in memory. */
export function parseSoakTime(text: string): number {
  const [, count, unit = ''] = /^(\d+)([smh])$/.exec(text) ?? []
  const seconds = Number(count) * 60 ** 'smh'.indexOf(unit)
  if (seconds >= 10 && seconds <= 6 * 3600) return seconds * 1e6
  throw new InvalidArgumentError('Give a time from 10s to 6h, such as 90s, 10m or 1h.')
}

export const positiveNumber =
  (max: number) =>
  (text: string): number => {
    if (/^\d*\.?\d+$/.test(text) && Number(text) > 0 && Number(text) <= max) return Number(text)
    throw new InvalidArgumentError(`Give a positive number of at most ${max}.`)
  }

export const positiveInteger =
  (max: number) =>
  (text: string): number => {
    if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text)
    throw new InvalidArgumentError(`Give an integer from 1 to ${max}.`)
  }
