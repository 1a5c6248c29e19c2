/** Shows users' values, and the differences between them. */

import { inspect } from 'node:util'
import { parseJson, stringifyJson } from '../../../src/base/json.ts'
import { clip } from '../../engine/trace/describe.ts'
import { formatTime } from '../../engine/trace/event-log.ts'

const MAX_VALUE = 160
const MAX_CHANGES = 8
/** A list that fits in this many characters is shown as a whole. */
const SHORT_LIST = 50
const MAX_SNAPSHOT_VALUES = 2000
const MAX_SNAPSHOT_DEPTH = 6

export const show = (value: unknown): string =>
  clip(inspect(value, { breakLength: Infinity, compact: true, depth: 4 }), MAX_VALUE)

export const showDuration = (ms: number): string =>
  formatTime(ms * 1000, 3).replace(/ 0\.000s$|\.000(?=s)/, '')

/** Empty text stands for no value. */
export const showJson = (json: string): string => json && show(parseJson(json))

/** An event or a broadcast. */
export interface Named {
  readonly name: string
  readonly data?: unknown
}

export const showNamed = ({ name, data }: Named): string =>
  `${name}(${data === undefined ? '' : show(data)})`

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !(value instanceof Uint8Array)

/** Returns a line such as `cart.total: 3 → 5` for each part that differs. Undefined is an absent value. */
export function showChanges(before: unknown, after: unknown, root = ''): string[] {
  const lines = [...changesOf(before, after, root)]
  const more = lines.length - MAX_CHANGES
  return more > 1 ? [...lines.slice(0, MAX_CHANGES), `and ${more} more changes`] : lines
}

function* changesOf(before: unknown, after: unknown, path: string): Generator<string> {
  const [old, text] = [stringifyJson(before), stringifyJson(after)]
  if (old === text) return
  const isList = Array.isArray(before)
  const isShort = isList && Math.max(old.length, text.length) <= SHORT_LIST
  if (isShort || !isObject(before) || !isObject(after) || isList !== Array.isArray(after)) {
    const [from, to] = [before, after].map((value) => (value === undefined ? 'none' : show(value)))
    yield `${path && `${path}: `}${from} → ${to}`
    return
  }
  for (const key of new Set([...Object.keys(before), ...Object.keys(after)])) {
    const isName = /^[a-z_$][\w$]*$/i.test(key)
    const step = isName ? `${path && '.'}${key}` : `[${isList ? key : show(key)}]`
    const [from, to] = [before, after].map((each) =>
      Object.hasOwn(each, key) ? each[key] : undefined,
    )
    yield* changesOf(from, to, path + step)
  }
}

/** The data in any value as JSON, up to a limit. Maps become objects, and sets become lists. */
export function snapshotOf(root: unknown): string {
  let left = MAX_SNAPSHOT_VALUES
  const copy = (value: unknown, depth: number): unknown => {
    if (typeof value === 'bigint') return String(value)
    if (value instanceof Uint8Array) return show(value)
    if (!isObject(value)) return value
    if (depth > MAX_SNAPSHOT_DEPTH || left <= 0) return '…'
    const isList = Array.isArray(value) || value instanceof Set
    const entries = value instanceof Map ? [...value] : Object.entries(isList ? [...value] : value)
    const kept = entries.slice(0, left)
    left -= kept.length
    const copies = kept.map(([key, each]) => [
      isObject(key) ? show(key) : String(key),
      copy(each, depth + 1),
    ])
    return isList ? copies.map(([, each]) => each) : Object.fromEntries(copies)
  }
  return JSON.stringify(copy(root, 0)) ?? 'null'
}
