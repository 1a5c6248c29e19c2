/** The list of events. Only the rows in view exist in the document. */

import { byId, countWhile, element, formatTime } from './display.js'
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
    const notes = event.notes?.map((note) => element('span', 'note', note)) ?? []
    const row = element(
      'div',
      `row ${event.type} ${index === run.explanation.at(-1) ? 'error' : ''}`,
      element('span', 'step', String(run.steps[index] || '')),
      element('time', '', formatTime(event.atUs, run.isStory ? 3 : 6)),
      element('span', '', placeOf(event)),
      element('span', '', element('b', '', titleOf(event)), restOf(event), ...notes),
    )
    row.dataset.event = String(index)
    row.ariaCurrent = String(index === selected)
    return row
  })
  const empty = element('p', 'muted', 'No event matches the filters.')
  rows.replaceChildren(...(listed.length === 0 ? [empty] : shown))
}

/** Scrolls as little as possible to show the selected event. @param {View} view */
export function scrollToSelected({ listed, selected }) {
  const list = byId('list')
  byId('rows').style.height = `${listed.length * ROW_HEIGHT}px`
  const top = countWhile(listed.length, (i) => listed[i] < selected) * ROW_HEIGHT
  list.scrollTop = Math.max(Math.min(list.scrollTop, top), top + ROW_HEIGHT - list.clientHeight)
}
