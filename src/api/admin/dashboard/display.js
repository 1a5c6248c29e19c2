/** DOM helpers and number formatting. Data from a node is only ever inserted as text, never as markup. */

/** Shown in place of a missing value. */
export const NO_VALUE = '–'

/** @param {string} id */
export function byId(id) {
  const found = document.getElementById(id)
  if (found === null) throw new Error(`the page has no #${id}`)
  return found
}

/**
 * @param {string} tag
 * @param {Readonly<Record<string, string>>} attributes
 * @param {readonly (Node | string)[]} children
 */
export function element(tag, attributes = {}, ...children) {
  const created = document.createElement(tag)
  for (const [name, value] of Object.entries(attributes)) created.setAttribute(name, value)
  created.append(...children)
  return created
}

/**
 * Replaces only the children that changed, so that a text selection survives a refresh.
 * @param {Element} parent
 * @param {readonly Element[]} children
 */
export function setChildren(parent, children) {
  const previous = [...parent.children]
  for (const [index, child] of children.entries()) {
    const existing = previous[index]
    if (existing === undefined) parent.append(child)
    else if (!existing.isEqualNode(child)) {
      const focused = [...existing.querySelectorAll('*')].indexOf(document.activeElement ?? parent)
      existing.replaceWith(child)
      // Only a link takes over the focus. A button may now act on something else.
      const heir = child.querySelectorAll('*')[focused]
      if (heir instanceof HTMLAnchorElement) heir.focus({ preventScroll: true })
    }
  }
  for (const extra of previous.slice(children.length)) extra.remove()
}

/** @param {Element} node @param {string} text */
export function setText(node, text) {
  if (node.textContent !== text) node.textContent = text
}

/** A timestamped item of an event list. @param {number} timeMs @param {string} text */
export function eventItem(timeMs, text, severity = '') {
  const time = element('time', {}, formatTime(timeMs))
  return element('li', { class: severity }, time, element('span', {}, text))
}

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

/** Local time as HH:MM:SS. @param {number} timeMs Unix time */
export const formatTime = (timeMs) => new Date(timeMs).toTimeString().slice(0, 8)
