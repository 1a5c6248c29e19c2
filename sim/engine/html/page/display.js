/** DOM and formatting helpers. Text from the trace only ever becomes text nodes. */

/** @param {string} id */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id))

/** @param {string} id of an `input` or a `select` */
export const control = (id) => /** @type {HTMLInputElement} */ (byId(id))

const UNITS_US = { d: 86_400e6, h: 3600e6, m: 60e6 }

/** From ten minutes on, as in `30d 2m 1.500 s`. @param {number} us */
export function formatTime(us, digits = 6) {
  let [text, restUs] = ['', us]
  for (const [unit, each] of Object.entries(us < 600e6 ? {} : UNITS_US)) {
    if (restUs >= each) text += `${Math.floor(restUs / each)}${unit} `
    restUs %= each
  }
  return `${text}${(restUs / 1e6).toFixed(digits)} s`
}

/** @param {number} us */
export function formatDuration(us) {
  if (us < 1000) return `${us} µs`
  if (us < 1e6) return `${(us / 1000).toFixed(1)} ms`
  return us < 600e6 ? formatTime(us, 2) : formatTime(Math.round(us / 60e6) * 60e6, 0).slice(0, -4)
}

/**
 * @param {number} count
 * @param {string} noun
 */
export const plural = (count, noun) =>
  `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`

/**
 * The number of leading positions below `length` for which `holds` is true.
 * @param {number} length
 * @param {(position: number) => boolean} holds
 */
export function countWhile(length, holds) {
  let [low, high] = [0, length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (holds(middle)) low = middle + 1
    else high = middle
  }
  return low
}
