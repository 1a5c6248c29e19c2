/**
 * The components that the console's views share, such as sections, tables and form fields. Data
 * from a node is untrusted, and Preact only ever inserts it as text.
 */

import { html } from 'htm/preact'
import { formatTime } from './display.js'
import { messageOf, signIn } from './request.js'

/**
 * @param {{ id: string, title: unknown, note?: unknown, links?: unknown, children: unknown }} props
 */
export const Section = ({ id, title, note, links, children }) => html`
  <section id=${id} aria-labelledby="${id}-title">
    <h2 id="${id}-title">${title} <span id="${id}-status" class="muted">${note}</span>${links}</h2>
    ${children}
  </section>`

/**
 * Nothing if there are no rows. The columns after `textColumns` are numeric.
 *
 * A table with links or buttons needs `rowKeys`, which identify its rows. Without them, a new row
 * at the top would leave the keyboard's focus on the button of a different row.
 * @param {readonly string[]} headings @param {readonly (readonly unknown[])[]} rows
 * @param {{ textColumns?: number, hasRowHeadings?: boolean, rowKeys?: readonly string[] }} options
 */
export function table(headings, rows, options = {}) {
  const { textColumns = Infinity, hasRowHeadings = false, rowKeys = [] } = options
  if (rows.length === 0) return undefined
  const style = (/** @type {number} */ column) => (column < textColumns ? '' : 'numeric')
  const head = headings.map((text, i) => html`<th scope="col" class=${style(i)}>${text}</th>`)
  /** @param {unknown} content @param {number} column */
  const cell = (content, column) =>
    hasRowHeadings && column === 0
      ? html`<th scope="row">${content}</th>`
      : html`<td class=${style(column)} data-label=${headings[column]}>${content}</td>`
  return html`<div class="scrollable"><table>
    <thead><tr>${head}</tr></thead>
    <tbody>${rows.map((row, i) => html`<tr key=${rowKeys[i]}>${row.map(cell)}</tr>`)}</tbody>
  </table></div>`
}

/** A timestamped item of an event list. @param {number} timeMs @param {string} text */
export const eventItem = (timeMs, text, severity = '') =>
  html`<li key="${timeMs} ${text}" class=${severity}><time>${formatTime(timeMs)}</time><span>${text}</span></li>`

/**
 * A listener for a form's `submit`. @param {(fields: Record<string, string>, form: HTMLFormElement)
 * => void} handle
 */
export const submitting = (handle) => (/** @type {SubmitEvent} */ event) => {
  event.preventDefault()
  const form = /** @type {HTMLFormElement} */ (event.target)
  handle(/** @type {Record<string, string>} */ (Object.fromEntries(new FormData(form))), form)
}

/** @param {{ children: unknown }} props the children are the label */
export function TokenForm({ children }) {
  const onSubmit = submitting(({ token = '' }) => signIn(token.trim()))
  return html`<form id="token-form" onSubmit=${onSubmit}>
    <label for="token">${children}</label>
    <div>
      <input id="token" name="token" type="password" autocomplete="off" spellcheck=${false} required />
      <button>Sign in</button>
    </div>
  </form>`
}

/** @param {string} message @param {string | undefined} stack */
export const exception = (message, stack) =>
  html`<pre><span class="error">${message}</span>${stack && `\n${stack}`}</pre>`

/** Nothing without an error. @param {unknown} error */
export const problem = (error) =>
  error && html`<p class="error" role="alert">${messageOf(error)}</p>`

/** @type {Readonly<Record<string, string>>} */
const STYLES = {
  ...{ running: 'accent', parked: 'warning', completed: 'ok', failed: 'error' },
  ...{ finding: 'accent', acting: 'accent', done: 'ok', paused: 'warning' },
}

/** @param {string} status of a run or a job */
export const badge = (status) => html`<b class="badge ${STYLES[status] ?? 'muted'}">${status}</b>`

/** @param {string} name @param {string} label @param {object} more attributes */
export const field = (name, label, more = {}) =>
  html`<label>${label}<input name=${name} spellcheck=${false} autocomplete="off" ...${more} /></label>`
