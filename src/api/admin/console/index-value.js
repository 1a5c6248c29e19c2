/** The values of an index, as people type and read them. */

import { formatDate } from './display.js'

/** @type {Readonly<Record<string, number>>} */
const UNITS_MS = { s: 1e3, m: 60e3, h: 3600e3, d: 86_400e3 }

/**
 * Reads JSON, or else a string. With `nowMs`, for an index of times, also a local time or an age such as `5m ago`. Commas separate the parts of a tuple.
 * @param {string} text @param {number} [nowMs]
 * @returns {unknown}
 */
export function parseValue(text, nowMs) {
  const whole = parseJson(text)
  if (Array.isArray(whole)) return whole
  const words = (text.match(/(?:"(?:\\.|[^"\\])*"|[^,])+/g) ?? ['']).map((word) => word.trim())
  const parts = words.map((word) => parsePart(word, nowMs))
  return parts.length === 1 ? parts[0] : parts
}

/** @param {string} word @param {number | undefined} nowMs */
function parsePart(word, nowMs) {
  if (nowMs === undefined) return parseJson(word) ?? word
  const [, amount, unit = ''] = /^(\d+) ?([smhd]) ago$/.exec(word) ?? []
  if (amount) return nowMs - Number(amount) * (UNITS_MS[unit] ?? 0)
  const isTime = /^\d{4}-\d\d-\d\d \d\d:\d\d(:\d\d)?$/.test(word)
  return (isTime && Date.parse(word.replace(' ', 'T'))) || (parseJson(word) ?? word)
}

/** @param {string} text @returns {unknown} undefined unless it is JSON */
function parseJson(text) {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/** @param {unknown} value @param {boolean} isTime whether its last part is @returns {string} */
export function formatValue(value, isTime = false) {
  if (Array.isArray(value))
    return value.map((part, i) => formatValue(part, isTime && i === value.length - 1)).join(', ')
  if (isTime && typeof value === 'number') return formatDate(value)
  // A string is quoted only if it would be read as something else.
  return parseValue(String(value)) === value ? String(value) : JSON.stringify(value)
}
