/** The selected event with its cause and effects, and an actor's state at that event. */

import { byId, control, element, formatDuration, formatTime, plural } from './display.js'
import { placeOf, summaryOf } from './run.js'

/** @typedef {import('./diagram.js').View} View */
/** @typedef {import('./run.js').Run} Run */

const MAX_EFFECTS = 50
const MAX_FIELDS = 500
const MAX_ACTORS = 50

/** @param {View} view */
export function drawDetail({ run, selected }) {
  const event = run.events[selected]
  if (event === undefined) {
    byId('detail').replaceChildren(element('p', 'muted', 'Click an event.'))
    return
  }
  /** @type {(title: string, indexes: number[]) => HTMLElement[]} */
  const links = (title, indexes) =>
    indexes.some((index) => index >= 0)
      ? [element('h3', '', title), ...indexes.slice(0, MAX_EFFECTS).map((each) => link(run, each))]
      : []
  const [cause, partner] = [run.causes[selected], run.partners[selected]]
  /** @param {number} index */
  const distance = (index) => formatDuration(Math.abs(event.atUs - run.events[index]?.atUs))
  const partnerTitle =
    partner > selected
      ? `Returned ${distance(partner)} later`
      : `Called ${distance(partner)} earlier`
  const effects = run.effectsOf(selected)
  const isCauseMissing = cause < 0 && event.cause !== undefined
  byId('detail').replaceChildren(
    element(
      'p',
      '',
      element('b', '', placeOf(event)),
      element('span', 'muted', ` · ${event.type} at ${formatTime(event.atUs)}`),
    ),
    element('code', '', summaryOf(event)),
    ...(event.notes ?? []).map((note) => element('p', 'note', note)),
    ...links(partnerTitle, [partner]),
    ...links(`Cause, ${distance(cause)} earlier`, cause === partner ? [] : [cause]),
    ...(isCauseMissing ? [element('h3', '', 'Its cause is not in the recording.')] : []),
    // To a user, an effect is a call of an API.
    ...links(run.isStory ? 'Led to' : plural(effects.length, 'effect'), effects),
  )
}

/** @type {(run: Run, index: number, text?: string) => HTMLElement} */
function link(run, index, text) {
  const event = run.events[index]
  const button = element('button', 'link', text ?? `${placeOf(event)}: ${summaryOf(event)}`)
  button.dataset.event = String(index)
  return button
}

/** Shows the chosen actor, or else all, beginning with that of the selected event. @param {View} view */
export function drawState({ run, selected }) {
  const { value } = control('state-actor')
  const own = run.events[selected]?.process
  const places = value ? [value] : [...new Set([own, ...run.processes])].slice(0, MAX_ACTORS)
  const parts = places.flatMap((place) => {
    const state = stateOf(run, place, selected)
    return value || state.length === 0 ? state : [element('h4', '', place), ...state]
  })
  const none = element('p', 'muted', 'No state is recorded up to this event.')
  byId('state').replaceChildren(...(parts.length > 0 ? parts : [none]))
}

/** @type {(run: Run, place: string, selected: number) => HTMLElement[]} */
function stateOf(run, place, selected) {
  const { previous, last } = run.lastChanges(place, selected)
  if (last < 0) return []
  const after = fieldsOf(run.stateAfter(last))
  const isUnchanged = previous < 0 || (run.isStory && last !== selected)
  const before = isUnchanged ? after : fieldsOf(run.stateAfter(previous))
  const paths = [...new Set([...after.keys(), ...before.keys()])]
  const changed = paths.filter((path) => before.get(path) !== after.get(path))
  const rows = [...new Set([...changed, ...paths])].slice(0, MAX_FIELDS).map((path, i) => {
    const [old, value] = [before.get(path) ?? '', after.get(path) ?? '']
    const isChanged = i < changed.length
    const cells = isChanged ? [element('del', '', old), element('ins', '', value)] : [value]
    const className = isChanged ? 'changed' : ''
    return element(
      'tr',
      className,
      element('td', '', ...breakable(path)),
      element('td', '', ...cells),
    )
  })
  const { name, atUs } = run.events[last]
  const by = place === 'shared' ? '' : ` by ${name}`
  const omitted = paths.length - rows.length
  return [
    last === selected
      ? element('p', 'muted', previous < 0 ? 'First recorded here' : 'Changed by this event')
      : link(run, last, `Last changed at ${formatTime(atUs, run.isStory ? 3 : 6)}${by}`),
    element('table', '', ...rows),
    element('p', 'muted', omitted > 0 ? `and ${plural(omitted, 'more field')}` : ''),
  ]
}

/** Lets a long path wrap before its dots. @param {string} path */
const breakable = (path) => path.split(/(?=\.)/).flatMap((part) => [part, element('wbr', '')])

/**
 * The leaves of a JSON value, by path.
 * @param {unknown} value
 * @param {Map<string, string>} fields
 */
function fieldsOf(value, path = '', fields = new Map()) {
  const entries = typeof value === 'object' && value !== null ? Object.entries(value) : []
  if (entries.length === 0) fields.set(path || 'state', JSON.stringify(value))
  for (const [key, inner] of entries) {
    const step = Array.isArray(value) ? `[${key}]` : `${path && '.'}${key}`
    fieldsOf(inner, path + step, fields)
  }
  return fields
}
