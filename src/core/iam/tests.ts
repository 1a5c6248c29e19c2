/** The tests of conditions, each a closure over what it compares with. A value of another type is unknown. */

import { isInNetwork, parseIp, parseIpNetwork } from '../../base/ip.ts'
import type { CompiledCondition, Truth } from './condition.ts'
import { type Read, textReader } from './keys.ts'
import { MalformedPolicy } from './pattern.ts'
import type { Asked, Scalar, Test } from './types.ts'

const VALUES_MAX = 256
const DAY_MINUTES = 1_440
const MINUTE_MS = 60_000

const truth = (holds: boolean): Truth => (holds ? 'true' : 'false')

export function compileTest(test: Test, read: Read): CompiledCondition {
  switch (test.is) {
    case 'string-equals':
    case 'string-in':
      return texts(test.of, read, (value, text) => value === text)
    case 'string-like':
      return texts(test.of, read, isLike)
    case 'number-equals':
      return numbers(read, number(test.of), (value, of) => value === of)
    case 'number-below':
    case 'date-before':
      return numbers(read, number(test.of), (value, of) => value < of)
    case 'number-above':
    case 'date-after':
      return numbers(read, number(test.of), (value, of) => value > of)
    case 'ip-in':
      return addresses(test.of, read)
    case 'bool':
      return (asked) => {
        const value = read(asked)
        return typeof value === 'boolean' ? truth(value === test.of) : 'unknown'
      }
    case 'exists':
      return (asked) => truth((read(asked) !== undefined) === test.of)
    case 'time-of-day':
      return timeOfDay(test.of)
    default:
      throw new MalformedPolicy(`there is no test ${JSON.stringify((test as Test).is)}`)
  }
}

/** Any of the texts will do; unknown if none does and one of them is unknown. */
function texts(
  of: readonly string[],
  read: Read,
  fits: (value: string, text: string) => boolean,
): CompiledCondition {
  const readers = bounded(of).map(textReader)
  return (asked) => {
    const value = read(asked)
    if (typeof value !== 'string') return 'unknown'
    let found: Truth = 'false'
    for (const reader of readers) {
      const text = reader(asked)
      if (text === undefined) found = 'unknown'
      else if (fits(value, text)) return 'true'
    }
    return found
  }
}

function numbers(
  read: Read,
  of: number,
  fits: (value: number, of: number) => boolean,
): CompiledCondition {
  return (asked: Asked) => {
    const value: Scalar | undefined = read(asked)
    return typeof value === 'number' ? truth(fits(value, of)) : 'unknown'
  }
}

function addresses(of: readonly string[], read: Read): CompiledCondition {
  const networks = bounded(of).map((text) => {
    const network = parseIpNetwork(text)
    if (network !== undefined) return network
    throw new MalformedPolicy(`${JSON.stringify(text)} is no network; write 10.0.0.0/8 or fd00::/8`)
  })
  return (asked) => {
    const value = read(asked)
    const address = typeof value === 'string' ? parseIp(value) : undefined
    if (address === undefined) return 'unknown'
    return truth(networks.some((network) => isInNetwork(address, network)))
  }
}

function timeOfDay({
  from,
  to,
  east,
}: {
  from: number
  to: number
  east: number
}): CompiledCondition {
  const inDay = (minute: number): boolean =>
    Number.isInteger(minute) && minute >= 0 && minute <= DAY_MINUTES
  if (!inDay(from) || !inDay(to) || !Number.isInteger(east) || Math.abs(east) >= DAY_MINUTES) {
    throw new MalformedPolicy('a time of day is in minutes from 0 to 1440, a zone in minutes east')
  }
  return ({ context }) => {
    const minutes = Math.floor(context.nowMs / MINUTE_MS) + east
    const minute = ((minutes % DAY_MINUTES) + DAY_MINUTES) % DAY_MINUTES
    return truth(from <= to ? minute >= from && minute < to : minute >= from || minute < to)
  }
}

/** `*` is any text, `?` one character. Never goes back behind its last star: at most value times pattern. */
export function isLike(value: string, pattern: string): boolean {
  let at = 0
  let p = 0
  let star = -1
  let resume = 0
  while (at < value.length) {
    if (p < pattern.length && pattern[p] === '*') {
      star = p++
      resume = at
    } else if (p < pattern.length && (pattern[p] === '?' || pattern[p] === value[at])) {
      p++
      at++
    } else if (star >= 0) {
      p = star + 1
      at = ++resume
    } else return false
  }
  while (pattern[p] === '*') p++
  return p === pattern.length
}

function bounded<T>(of: readonly T[]): readonly T[] {
  if (of.length === 0 || of.length > VALUES_MAX) {
    throw new MalformedPolicy(`a test compares with 1 to ${VALUES_MAX} values`)
  }
  return of
}

function number(of: number): number {
  if (!Number.isFinite(of)) throw new MalformedPolicy(`${of} is no number to compare with`)
  return of
}
