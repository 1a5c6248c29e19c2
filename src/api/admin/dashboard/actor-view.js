/** Renders one actor in the inspector. Keys, states and errors are hostile, and only ever become text. */

import { byId, element, formatTime, NO_VALUE, setChildren } from './display.js'

/**
 * @typedef {import('../../../core/durable/types.ts').ActorSnapshot} Snapshot
 * @typedef {Omit<Snapshot, 'state' | 'page'> & { state: unknown }} Actor
 * @typedef {Omit<import('../../../core/durable/record.ts').Task, 'input'> & { input: unknown }} Task
 * @typedef {{ rows: { key: unknown, value: any }[], more: boolean }} Page
 * @typedef {Record<string, string>} View what the page shows, as in the URL's hash
 */

/** @returns {View} */
export const currentView = () => Object.fromEntries(new URLSearchParams(location.hash.slice(1)))

/** The current view with some changes. An empty value removes a member. @param {View} changes */
export function hashWith(changes, view = currentView()) {
  const members = Object.entries({ ...view, ...changes }).filter(([, value]) => value !== '')
  return `#${new URLSearchParams(members)}`
}

/** @param {string} text @param {string} href */
export const link = (text, href, isCurrent = false) =>
  element('a', { href, ...(isCurrent && { 'aria-current': 'true' }) }, text)

/** Links to other pages of a list, whose position is the member `name` of the view. @param {string} name @param {string} next */
export const pageLinks = (name, next) => [
  ...(currentView()[name] ? [link('First page', hashWith({ [name]: '' }))] : []),
  ...(next ? [link('Next page', hashWith({ [name]: next }))] : []),
]

/** @param {unknown} value */
export const indented = (value) => JSON.stringify(value, null, 2) ?? ''
/** @param {unknown} value */
const json = (value) => element('code', {}, JSON.stringify(value) ?? NO_VALUE)
/** @param {string} text */
const muted = (text) => element('span', { class: 'muted' }, text)
/** @param {{ kind: string, key: string }} actor */
const actorLink = ({ kind, key }) => link(`${kind}/${key}`, hashWith({ kind, key }, {}))

/** @param {number | undefined} timeMs */
function when(timeMs) {
  if (timeMs === undefined) return NO_VALUE
  const day = new Date(timeMs).toLocaleDateString('sv')
  return `${day === new Date().toLocaleDateString('sv') ? '' : `${day} `}${formatTime(timeMs)}`
}

/** @param {readonly string[]} headings @param {readonly (readonly (Node | string)[])[]} rows */
function table(headings, rows) {
  if (rows.length === 0) return []
  const head = element('tr', {}, ...headings.map((text) => element('th', { scope: 'col' }, text)))
  const body = rows.map((row) => element('tr', {}, ...row.map((cell) => element('td', {}, cell))))
  const all = element('table', {}, element('thead', {}, head), element('tbody', {}, ...body))
  return [element('div', { class: 'scrollable' }, all)]
}

/** Without content, it is hidden. @param {string} id @param {readonly (Node | string)[]} title @param {readonly Element[]} content */
function section(id, title, content, isShown = content.length > 0) {
  setChildren(byId(id), isShown ? [element('h2', {}, ...title), ...content] : [])
}

/** @param {string} name @param {Page | undefined} page */
const rowLinks = (name, page) =>
  pageLinks(name, page?.more ? JSON.stringify(page.rows.at(-1)?.key) : '')

/** An actor keeps the stack of each handler's latest exception. @param {Task} letter @param {Actor['failures']} failures */
function deadLetter({ id, type, handler, input, peer, attempts, createdMs, error }, failures) {
  const failure = failures.find((each) => each.handler === handler && error.endsWith(each.message))
  const button = (/** @type {string} */ text) =>
    element('button', { type: 'button', name: `$${text.toLowerCase()}`, value: `${id}` }, text)
  const from = peer ? [' from ', actorLink(peer)] : []
  const facts = [`${type} ${id}`, ...from, ` · created ${when(createdMs)} · attempts: ${attempts}`]
  return element(
    'article',
    {},
    button('Discard'),
    button('Replay'),
    element('p', {}, element('b', {}, handler), ' ', json(input)),
    element('p', { class: 'muted' }, ...facts),
    exception(error, failure?.stack ?? ''),
  )
}

/** @param {string} message @param {string} stack */
const exception = (message, stack) =>
  element('pre', {}, element('span', { class: 'error' }, message), stack && `\n${stack}`)

/** @param {Actor | undefined} actor @param {{ rows?: Page, tasks?: Page, letters?: Page }} pages */
export function renderActor(actor, { rows, tasks, letters } = {}) {
  const { timers = [], outbox = [], collections = [], failures = [] } = actor ?? {}
  const state = actor ? [element('pre', { tabindex: '0' }, indented(actor.state))] : []
  section('state', ['State ', muted(`version ${actor?.stateVersion}`)], state)
  section(
    'dead-letters',
    ['Dead letters ', muted(`${actor?.deadLetters}`), ...rowLinks('letter', letters)],
    letters?.rows.map(({ value }) => deadLetter(value, failures)) ?? [],
    letters !== undefined,
  )
  const work = (tasks?.rows ?? []).map((/** @type {{ value: Task }} */ { value: task }) => [
    element('span', {}, `${task.type} `, task.peer ? actorLink(task.peer) : ''),
    task.handler,
    json(task.input),
    `${task.attempts}`,
    when(task.dueMs),
    element('span', { class: 'error' }, task.error),
  ])
  section(
    'tasks',
    ['Effects, requests and retries ', muted(`${actor?.tasks}`), ...rowLinks('task', tasks)],
    table(['Type', 'Handler', 'Input', 'Attempts', 'Due', 'Last error'], work),
    tasks !== undefined,
  )
  const pending = timers.map(({ name, id, dueMs, repeat }) => [
    name,
    id || NO_VALUE,
    when(dueMs),
    repeat.replace(/^\d+$/, 'every $& ms') || NO_VALUE,
  ])
  section('timers', ['Timers'], table(['Handler', 'ID', 'Due', 'Repeats'], pending))
  const unsent = outbox.map(({ to, handler }) => [actorLink(to), handler || 'a reply'])
  section('outbox', ['Unsent messages'], table(['To', 'Handler'], unsent))
  const shown = currentView().collection ?? collections[0]?.name
  const tabs = collections.map(({ name, count }) =>
    link(`${name} (${count})`, hashWith({ collection: name, row: '' }), name === shown),
  )
  const cells = rows?.rows.map(({ key, value }) => [json(key), json(value)]) ?? []
  const title = ['Collections', ...tabs, ...rowLinks('row', rows)]
  section('collections', title, table(['Key', 'Value'], cells), tabs.length > 0)
  const thrown = failures.map(({ handler, atMs, message, stack }) =>
    element('article', {}, `${handler} `, muted(when(atMs)), exception(message, stack)),
  )
  section('failures', ['Exceptions ', muted('the latest of each handler')], thrown.reverse())
}
