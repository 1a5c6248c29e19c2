/** The list of events. Only the rows in view exist in the document. */

import { html, render } from 'htm/preact'
import { byId, countWhile, formatTime } from './display.js'
import { placeOf, restOf, titleOf } from './run.js'

/** @typedef {import('./diagram.js').View} View */

const ROW_HEIGHT = 22

/** @param {View} view */
export function drawList({ run, listed, selected }) {
  const [list, rows] = [byId('list'), byId('rows')]
  rows.style.height = `${listed.length * ROW_HEIGHT}px`
  rows.style.paddingTop = '0'
  // The old rows may overflow a list that has become shorter, and keep it scrolled.
  list.scrollTop = Math.min(list.scrollTop, listed.length * ROW_HEIGHT - list.clientHeight)
  const first = Math.floor(list.scrollTop / ROW_HEIGHT)
  rows.style.paddingTop = `${first * ROW_HEIGHT}px`
  const count = Math.ceil(list.clientHeight / ROW_HEIGHT) + 1
  const shown = listed.slice(first, first + count).map((index) => {
    const event = run.events[index]
    const notes = event.notes?.map((note) => html`<span class="note">${note}</span>`)
    const style = `row ${event.type} ${index === run.explanation.at(-1) ? 'error' : ''}`
    return html`<div key=${index} class=${style} data-event=${index} aria-current=${index === selected}>
      <span class="step">${run.steps[index] || ''}</span>
      <time>${formatTime(event.atUs, run.isStory ? 3 : 6)}</time>
      <span>${placeOf(event)}</span>
      <span><b>${titleOf(event)}</b>${restOf(event)}${notes}</span>
    </div>`
  })
  const empty = html`<p class="muted">No event matches the filters.</p>`
  render(html`${listed.length === 0 ? empty : shown}`, rows)
}

/** Scrolls as little as possible to show the selected event. @param {View} view */
export function scrollToSelected({ listed, selected }) {
  const list = byId('list')
  byId('rows').style.height = `${listed.length * ROW_HEIGHT}px`
  const top = countWhile(listed.length, (i) => listed[i] < selected) * ROW_HEIGHT
  list.scrollTop = Math.max(Math.min(list.scrollTop, top), top + ROW_HEIGHT - list.clientHeight)
}
