/** Formats numbers and times. */

/** Shown in place of a missing value. */
export const NO_VALUE = '–'

/** @param {number} value */
export const formatNumber = (value) =>
  value.toLocaleString('en', { maximumFractionDigits: value < 10 ? 1 : 0 })

const BYTE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB']

/** @param {number} bytes */
export function formatBytes(bytes) {
  const power = bytes < 1 ? 0 : Math.min(BYTE_UNITS.length - 1, Math.floor(Math.log2(bytes) / 10))
  return `${formatNumber(bytes / 1024 ** power)} ${BYTE_UNITS[power]}`
}

/** @param {number} seconds */
export function formatDuration(seconds) {
  if (seconds >= 1) return `${formatNumber(seconds)} s`
  if (seconds >= 0.001) return `${formatNumber(seconds * 1000)} ms`
  return `${Math.round(seconds * 1e6)} µs`
}

/** A duration of any length. @param {number} ms */
export function formatSpan(ms) {
  if (ms >= 172_800e3) return `${formatNumber(ms / 86_400e3)} d`
  if (ms >= 7200e3) return `${formatNumber(ms / 3600e3)} h`
  if (ms >= 120e3) return `${formatNumber(ms / 60e3)} min`
  return ms < 1 ? '<1 ms' : formatDuration(ms / 1000)
}

/** Local time as HH:MM:SS. @param {number} timeMs Unix time */
export const formatTime = (timeMs) => new Date(timeMs).toTimeString().slice(0, 8)

/** With the day, unless it is today. @param {number | undefined} timeMs */
export function formatDate(timeMs) {
  if (timeMs === undefined) return NO_VALUE
  const day = new Date(timeMs).toLocaleDateString('sv')
  return `${day === new Date().toLocaleDateString('sv') ? '' : `${day} `}${formatTime(timeMs)}`
}

/** @param {unknown} value */
export const indented = (value) => JSON.stringify(value, null, 2) ?? ''
