/** The inspector's entry point. The URL's hash says what it shows, and it reads that again while the page is visible. */

import { codeOf, events, get, getToken, messageOf, post, sampleOf, setToken } from './actor-api.js'
import { currentView, hashWith, indented, link, pageLinks, renderActor } from './actor-view.js'
import { byId, element, setChildren, setText } from './display.js'

/**
 * @typedef {import('./actor-view.js').View} View
 * @typedef {{ kind: string, durable: boolean, handlers: string[] }} Kind
 */

const POLL_INTERVAL_MS = 2_000
const PAGE_ROWS = '20'
const MAX_EVENTS = 20
const NO_STREAM = /** @type {AbortController | undefined} */ (undefined)

const field = (/** @type {string} */ id) => /** @type {HTMLInputElement} */ (byId(id))

/** Counts the refreshes, so that only the latest one renders. */
let turn = 0
/** @type {ReturnType<typeof setTimeout> | undefined} */
let timer
/** Requests that were denied. Repeating them would fill the audit log. @type {Map<string, unknown>} */
const denials = new Map()
/** The actor that is shown, and the position and the connection of its events. */
let shown = { kind: '', key: '', after: -1, stream: NO_STREAM }

/** @param {readonly string[]} path @param {View} query */
async function read(path, query = {}) {
  const id = JSON.stringify([path, query])
  if (denials.has(id)) throw denials.get(id)
  return get(path, query).catch((error) => {
    if (codeOf(error) === 'denied') denials.set(id, error)
    throw error
  })
}

async function refresh(isPoll = false) {
  clearTimeout(timer)
  const own = ++turn
  const isLatest = () => own === turn
  try {
    /** @type {Kind[]} */
    const kinds = (await read(['kinds'])).kinds.filter((/** @type {Kind} */ each) => each.durable)
    if (!isLatest()) return
    const view = { kind: kinds[0]?.kind ?? '', ...currentView() }
    renderKinds(kinds, view)
    // A search for dead letters may scan all actors of the kind.
    const isListDue = view.kind !== '' && !(isPoll && 'dead' in view)
    await Promise.all([isListDue && refreshKeys(view, isLatest), refreshActor(view, isLatest)])
    if (isLatest()) setText(byId('status'), '')
  } catch (error) {
    if (!isLatest()) return
    const needsToken = codeOf(error) === 'unauthenticated'
    setText(byId('status'), needsToken && !getToken() ? '' : messageOf(error))
    if (needsToken) return showSignIn(true)
  }
  if (isLatest() && !document.hidden) timer = setTimeout(refresh, POLL_INTERVAL_MS, true)
}

/** @param {string} title @param {string} summary */
function renderTitle(title, summary) {
  document.title = `${title} · Plasma`
  setText(byId('title'), title)
  setText(byId('summary'), summary)
}

/** @param {boolean} isShown */
function showSignIn(isShown) {
  byId('token-form').hidden = !isShown
  byId('panes').hidden = isShown
  byId('sign-out').hidden = isShown || !getToken()
}

/** @param {readonly Kind[]} kinds @param {View} view */
function renderKinds(kinds, { kind = '', key = '', prefix = '', dead }) {
  showSignIn(false)
  const item = (/** @type {Kind} */ { kind: name }) =>
    element('li', {}, link(name, hashWith({ kind: name }, {}), name === kind))
  setChildren(byId('kinds'), kinds.map(item))
  byId('search').hidden = kind === ''
  field('prefix').value = prefix
  field('dead').checked = dead !== undefined
  const names = kinds.find((each) => each.kind === kind)?.handlers ?? []
  const before = field('handler').value
  const options = names.map((name) => element('option', {}, name))
  setChildren(byId('handler'), options)
  const isOtherKind = kind !== shown.kind
  if (isOtherKind || key !== shown.key) {
    shown.stream?.abort()
    shown = { kind, key, after: -1, stream: undefined }
    for (const id of ['reply', 'events']) byId(id).replaceChildren()
    renderActor(undefined)
    renderTitle(`${kind}/${key}`, '')
  }
  if (isOtherKind || field('handler').value !== before) void prefill()
  byId('actor').hidden = key === ''
  if (kind === '') renderTitle('No actors yet', 'Deploy some with plasma deploy or plasma dev.')
  else if (key === '') renderTitle(kind, 'Select an actor, or open any key to call its handlers.')
}

/** @param {View} view @param {() => boolean} isLatest */
async function refreshKeys({ kind = '', key, prefix = '', after = '', dead = '' }, isLatest) {
  const query = { prefix, withDeadLetters: `${dead !== ''}`, ...(after && { after }) }
  /** @type {{ keys: string[], more: boolean, error?: string }} */
  const { keys, more, error } = await read(['kinds', kind, 'actors'], query).catch((error) => ({
    keys: [],
    error: messageOf(error),
  }))
  if (!isLatest()) return
  const items = [
    ...keys.map((each) =>
      link(each, hashWith({ kind, key: each }, { prefix, after, dead }), each === key),
    ),
    ...pageLinks('after', (more && keys.at(-1)) || ''),
  ].map((each) => element('li', {}, each))
  if (keys.length === 0)
    items.push(element('li', { class: error ? 'error' : 'muted' }, error ?? 'None'))
  setChildren(byId('keys'), items)
}

/** @param {View} view @param {() => boolean} isLatest */
async function refreshActor({ kind = '', key = '', collection, row, task, letter }, isLatest) {
  if (key === '') return
  const path = ['actors', kind, key, 'state']
  /** @type {import('./actor-view.js').Actor | undefined} */
  const actor = await read(path).catch((error) => {
    if (codeOf(error) !== 'not-found') throw error
  })
  const page = async (/** @type {string | 0 | undefined} */ name, after = '') =>
    name ? (await read(path, { collection: name, after, limit: PAGE_ROWS })).page : undefined
  const [rows, tasks, letters] = await Promise.all([
    page(actor && (collection ?? actor.collections[0]?.name), row),
    page(actor?.tasks && '$tasks', task),
    page(actor?.deadLetters && '$dead-letters', letter),
  ])
  if (!isLatest()) return
  renderActor(actor, { rows, tasks, letters })
  renderTitle(
    `${kind}/${key}`,
    actor ? '' : 'This actor has no stored state. A call may create it.',
  )
  if (!shown.stream && !document.hidden) void follow(shown, actor?.lastEvent ?? 0)
}

/** Shows recent and new events. If the stream ends, the next refresh opens another. @param {typeof shown} actor @param {number} last */
async function follow(actor, last) {
  actor.stream = new AbortController()
  const { signal } = actor.stream
  const list = byId('events')
  if (actor.after < 0) actor.after = Math.max(0, last - MAX_EVENTS)
  setText(byId('events-status'), 'live, newest first')
  try {
    const path = ['actors', actor.kind, actor.key, 'events']
    for await (const { number, name, data } of events(path, actor.after, signal)) {
      actor.after = number
      const parts = [element('span', { class: 'muted' }, `${number}`), element('b', {}, name)]
      list.prepend(element('li', {}, ...parts, element('code', {}, data)))
      list.children[MAX_EVENTS]?.remove()
    }
  } catch (error) {
    if (!signal.aborted) setText(byId('events-status'), messageOf(error))
    if (codeOf(error) === 'denied') return
    // The first position was a guess. The actor may have fewer events since a deletion or a restore.
    const wasGuess = actor.after > 0 && list.children.length === 0
    if (codeOf(error) === 'fell-behind') actor.after = wasGuess ? 0 : last
  }
  actor.stream = undefined
}

/** Reads the schemas each time, because a deployment changes them. */
async function prefill() {
  const name = () => `${shown.kind}.${field('handler').value}`
  const wanted = name()
  field('input').value = ''
  const api = await read(['openapi.json']).catch(() => undefined)
  if (wanted !== name() || field('input').value !== '') return
  field('input').value = indented(sampleOf(api?.components.schemas[wanted], api))
}

/** @param {string} handler @param {string} input */
async function call(handler, input) {
  const actor = shown
  const show = (/** @type {string} */ text, style = '') => {
    if (actor === shown) byId('reply').replaceChildren(element('span', { class: style }, text))
  }
  show(`Calling ${handler}…`, 'muted')
  await post(['actors', actor.kind, actor.key, handler], input).then(
    (reply) => show(`${handler} returned ${indented(reply) || 'nothing'}`),
    (error) => show(messageOf(error), 'error'),
  )
  void refresh()
}

/** @param {string} id @param {() => void} handle */
const onSubmit = (id, handle) =>
  byId(id).addEventListener('submit', (event) => {
    event.preventDefault()
    handle()
  })

/** Reloading drops all that the last viewer has seen. @param {string} token */
function signIn(token) {
  setToken(token)
  location.reload()
}

onSubmit('token-form', () => signIn(field('token').value.trim()))
onSubmit('call', () => call(field('handler').value, field('input').value))
onSubmit('search', () => {
  location.hash = hashWith({ kind: shown.kind, key: field('prefix').value }, {})
})
byId('search').addEventListener('input', () => {
  const filter = { prefix: field('prefix').value, dead: field('dead').checked ? '1' : '' }
  history.replaceState(null, '', hashWith({ ...filter, after: '' }))
  void refresh()
})
byId('sign-out').addEventListener('click', () => signIn(''))
byId('handler').addEventListener('change', prefill)
byId('dead-letters').addEventListener('click', ({ target }) => {
  if (!(target instanceof HTMLButtonElement)) return
  const isSure =
    target.name === '$replay' || confirm(`Delete dead letter ${target.value} for good?`)
  if (isSure) void call(target.name, target.value)
})
addEventListener('hashchange', () => {
  denials.clear()
  void refresh()
})
// A browser has only six connections to a node for all its tabs.
document.addEventListener('visibilitychange', () =>
  document.hidden ? shown.stream?.abort() : refresh(),
)
void refresh()
