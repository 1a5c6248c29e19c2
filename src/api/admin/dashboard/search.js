/** Searches a kind's actors by an index. */

import { html } from 'htm/preact'
import { useMemo, useState } from 'preact/hooks'
import { get, isWorkflow, messageOf } from './actor-api.js'
import { formatSpan } from './display.js'
import { formatValue, parseValue } from './index-value.js'
import { Section, submitting, table } from './parts.js'
import { refresh, useRead } from './read.js'
import { hashWith, link, pageLinks } from './view.js'

/** @typedef {import('./view.js').View} View */

const PAGE_ENTRIES = '25'
/** The parameters of each way to match. */
const MATCHES = { equals: ['equals'], 'starts with': ['prefix'], between: ['from', 'to'] }

/** The sidebar has the view's `prefix`. @param {string} parameter */
const memberOf = (parameter) => (parameter === 'prefix' ? 'starts' : parameter)

/** @param {{ kind: import('./actor-api.js').Kind, view: View }} props */
export function Search({ kind, view }) {
  const { indexes = [] } = kind
  if (indexes.length === 0) return undefined
  const { index = indexes[0] ?? '', equals, starts, from, to, reverse } = view
  const search = JSON.stringify([index, equals, starts, from, to])
  return html`<${Section} id="search" title="Search by index">
    <${SearchForm} key=${search + reverse} kind=${kind.kind} indexes=${indexes} view=${{ ...view, index }} />
    <${Results} key=${search} kind=${kind} view=${{ ...view, index }} />
  <//>`
}

/** @param {{ kind: string, indexes: string[], view: View }} props */
function SearchForm({ kind, indexes, view }) {
  const matches = Object.entries(MATCHES)
  const used = matches.find(([, names]) => names.some((name) => view[memberOf(name)]))
  const [draft, setDraft] = useState(
    /** @type {View} */ ({ ...view, match: used?.[0] ?? 'equals' }),
  )
  const members = matches.find(([match]) => match === draft.match)?.[1].map(memberOf) ?? []
  const onSubmit = submitting(({ match: _, ...fields }) => {
    const before = location.hash
    location.hash = hashWith(fields, { kind })
    if (location.hash === before) refresh()
  })
  /** @param {{ target: HTMLInputElement }} event */
  const onInput = ({ target: { name, value } }) => setDraft((old) => ({ ...old, [name]: value }))
  /** @param {string} name @param {string} label @param {string[]} values */
  const select = (name, label, values, texts = values) => html`
    <select name=${name} aria-label=${label} value=${draft[name] ?? ''}>
      ${values.map((value, i) => html`<option value=${value}>${texts[i]}</option>`)}
    </select>`
  const inputs = members.map(
    (name) => html`<input key=${name} name=${name} value=${draft[name] ?? ''} aria-label=${name}
      placeholder=${members.length > 1 ? name : 'anything'} spellcheck=${false} />`,
  )
  return html`<form onSubmit=${onSubmit} onInput=${onInput}>
    <div>
      ${select('index', 'Index', indexes)}
      ${select('match', 'Match', Object.keys(MATCHES))}
      ${inputs}
      ${select('reverse', 'Order', ['', 'true'], ['ascending', 'descending'])}
      <button>Search</button>
    </div>
    <p class="muted hint">
      Enter a word, a number, a time such as <code>2026-01-31 09:00</code> or <code>5m ago</code>, or JSON.
      Commas separate the parts of a tuple.
    </p>
  </form>`
}

/** @param {View} view @returns {View} */
function rangeOf(view) {
  const parameters = Object.values(MATCHES).flat()
  const entries = parameters.flatMap((name) => {
    const text = view[memberOf(name)]
    return text ? [[name, JSON.stringify(parseValue(text, Date.now(), name === 'prefix'))]] : []
  })
  return Object.fromEntries(entries)
}

/** @param {string[]} path @param {View} range @param {AbortSignal} signal */
async function countAll(path, range, signal) {
  let [total, after] = [0, '']
  do {
    const page = await get(path, { ...range, count: 'true', ...(after && { after }) })
    total += page.count
    after = page.next
  } while (after && !signal.aborted)
  return total
}

/** @param {{ kind: import('./actor-api.js').Kind, view: View }} props */
function Results({ kind, view }) {
  const { index = '', reverse, cursor } = view
  const path = ['kinds', kind.kind, 'indexes', index]
  // An age must mean the same time on every page.
  const range = useMemo(() => rangeOf(view), [])
  const query = { ...range, ...(reverse && { reverse }), ...(cursor && { after: cursor }) }
  /** @type {() => Promise<{ entries: { key: string, value: unknown }[], next?: string }>} */
  const read = () => get(path, { ...query, limit: PAGE_ENTRIES })
  const { value: page, error } = useRead(read, [reverse, cursor], false)
  const { value: count } = useRead((signal) => countAll(path, range, signal), [], false)
  if (error) return html`<p id="found" class="warning" role="status">${messageOf(error)}</p>`
  const isDuration = isWorkflow(kind) && index === 'duration'
  const rows = page?.entries.map(({ key, value }) => [
    link(key, hashWith({ kind: kind.kind, key }, {})),
    isDuration ? formatSpan(Number(value)) : formatValue(value),
  ])
  const found = `${count?.toLocaleString('en')} ${count === 1 ? 'match' : 'matches'}`
  return html`
    <p id="found" role="status">
      <b>${count === undefined ? 'Counting…' : found}</b>${pageLinks('cursor', page?.next ?? '')}
    </p>
    ${table(['Key', index], rows ?? [])}`
}
