/** DOM and formatting helpers. Text from the trace only ever becomes text nodes. */

/** @param {string} id */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id))

/** @param {string} id of an `input` or a `select` */
export const control = (id) => /** @type {HTMLInputElement} */ (byId(id))

/**
 * @param {string} tag
 * @param {string} className
 * @param {...(Node | string)} children
 */
export function element(tag, className, ...children) {
  const node = document.createElement(tag)
  node.className = className
  node.append(...children)
  return node
}

/** @param {number} us */
export const formatTime = (us, digits = 6) => `${(us / 1e6).toFixed(digits)} s`

/** @param {number} us */
export function formatDuration(us) {
  if (us < 1000) return `${us} µs`
  return us < 1e6 ? `${(us / 1000).toFixed(1)} ms` : formatTime(us, 2)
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
