/** The list of runs, with its filters, its counts and a selection. */

import { html } from 'htm/preact'
import { useMemo, useState } from 'preact/hooks'
import { formatDate, formatNumber, formatSpan } from '../../api/admin/console/display.js'
import { badge, field, problem, Section, submitting, table } from '../../api/admin/console/parts.js'
import { useEvent } from '../../api/admin/console/poll.js'
import { refresh, useRead } from '../../api/admin/console/read.js'
import { codeOf } from '../../api/admin/console/request.js'
import { hashWith, link, linkTo, pageLinks } from '../../api/admin/console/view.js'
import { BulkForm } from './bulk-form.js'
import { formatValue } from './index-value.js'
import { errorTable, readErrors } from './run-errors.js'
import { RunsByKey } from './runs-by-key.js'
import {
  countAll,
  FILTER,
  ownIndexes,
  readRuns,
  STATUSES,
  searchOf,
  selectionsOf,
} from './selection.js'
import { StartForm } from './start-form.js'

/**
 * @typedef {import('./actor-api.js').Kind} Kind
 * @typedef {import('../../api/admin/console/view.js').View} View
 * @typedef {import('./selection.js').Run} Run
 */

const STATUS = `${FILTER}status`
const ERROR = `${FILTER}error`
/** Further ones are only in the filters. */
const SHOWN_INDEXES = 3

/** @param {{ kinds: Kind[], view: View }} props */
export function RunsView({ kinds, view }) {
  const all = kinds.filter(({ role }) => role === 'workflow')
  const workflows = all.filter(({ kind }) => kind === (view.kind ?? kind))
  const filters = hashWith({ cursor: '' }, view)
  return html`<main>
    <h1 id="title">Runs</h1>
    ${all.length === 0 && html`<p class="muted">No workflow is deployed.</p>`}
    ${workflows.length > 0 && html`<${StartForm} workflows=${workflows} />`}
    <${Filters} key="form ${filters}" all=${all} workflows=${workflows} view=${view} />
    <${view.prefix ? RunsByKey : Results} key=${filters} workflows=${workflows} view=${view} />
  </main>`
}

/** @param {{ all: Kind[], workflows: Kind[], view: View }} props */
function Filters({ all, workflows, view }) {
  const onSubmit = submitting((fields) => {
    const before = location.hash
    location.hash = hashWith({ ...fields, cursor: '' })
    if (location.hash === before) refresh()
  })
  /** @param {string} index */
  const input = (index, placeholder = '') =>
    field(FILTER + index, index, { placeholder, defaultValue: view[FILTER + index] })
  return html`<form id="filters" class="fields" onSubmit=${onSubmit}>
    <label>workflow<select name="kind" onChange=${(/** @type {any} */ event) => event.target.form.requestSubmit()}>
      <option value="">all</option>
      ${all.map(({ kind }) => html`<option value=${kind} defaultSelected=${kind === view.kind}>${kind}</option>`)}
    </select></label>
    ${field('prefix', 'key', { placeholder: 'a key, or its beginning', defaultValue: view.prefix })}
    ${ownIndexes(workflows).map((index) => input(index))}${input('step')}${input('started', '>=1h ago')}
    <button>Search</button>
  </form>`
}

/** @param {Kind[]} workflows @param {View} view @param {AbortSignal} signal */
async function countByStatus(workflows, view, signal) {
  const countOf = async (/** @type {string} */ status) => {
    const selections = selectionsOf(workflows, { ...view, [STATUS]: status })
    const counts = await Promise.all(selections.map((each) => countAll(...searchOf(each), signal)))
    return counts.reduce((sum, { count }) => sum + count, 0)
  }
  return Promise.all(STATUSES.map(countOf))
}

/** @param {{ workflows: Kind[], view: View }} props */
function Results({ workflows, view }) {
  // An age must mean the same time on every page, and for a job.
  const selections = useMemo(() => selectionsOf(workflows, view), [useEvent(window, 'refresh')])
  const [chosen, choose] = useState(/** @type {readonly Run[]} */ ([]))
  // Further filters cost a read of each run.
  const isCheap = Object.keys(view).every((name) => !name.startsWith(FILTER) || name === STATUS)
  const page = useRead(
    (signal) => readRuns(selections, view.cursor, signal),
    [view.cursor],
    isCheap && chosen.length === 0,
  )
  const counts = useRead((signal) => countByStatus(workflows, view, signal), [], isCheap)
  const isTroubled = !view[ERROR] && ['parked', 'failed'].includes(view[STATUS] ?? '')
  const errors = useRead(
    async (signal) => (isTroubled ? readErrors(selections, signal) : []),
    [],
    false,
  )
  const total = counts.value?.reduce((sum, count) => sum + count, 0)
  /** @param {string} status @param {number | undefined} count */
  const tab = (status, count) =>
    link(
      `${status || 'all'} ${count === undefined ? '' : formatNumber(count)}`,
      hashWith({ [STATUS]: status, cursor: '' }),
      status === (view[STATUS] ?? ''),
    )
  const count = view[STATUS] ? counts.value?.[STATUSES.indexOf(view[STATUS])] : total
  return html`
    <nav id="statuses" class="tabs" aria-label="Status">${tab('', total)}${STATUSES.map((each, i) => tab(each, counts.value?.[i]))}</nav>
    ${view[ERROR] && html`<p id="error-filter"><code>${view[ERROR]}</code> ${link('Remove this filter', hashWith({ [ERROR]: '', cursor: '' }))}</p>`}
    ${problem(page.error ?? counts.error)}
    ${codeOf(page.error) === 'invalid' && html`<p class="muted">Write a time as <code>1h ago</code>, <code>09:30</code> or <code>2027-01-31T09:30Z</code>, after <code>${'>='}</code> or <code>${'<'}</code>.</p>`}
    ${errors.value?.length ? html`<${Section} id="errors" title="By error">${errorTable(errors.value, view)}<//>` : undefined}
    ${count ? html`<${BulkForm} selections=${selections} chosen=${chosen} count=${count} shown=${page.value?.runs ?? []} />` : undefined}
    <div id="runs">${page.value && (runTable(page.value.runs, workflows, chosen, choose) ?? html`<p class="muted">No runs match.</p>`)}</div>
    <p class="actions">${pageLinks('cursor', page.value?.next ?? '')}</p>`
}

/**
 * @param {readonly Run[]} runs @param {Kind[]} workflows @param {readonly Run[]} chosen @param
 * {(runs: readonly Run[]) => void} choose
 */
function runTable(runs, workflows, chosen, choose) {
  const own = ownIndexes(workflows).slice(0, SHOWN_INDEXES)
  const rows = runs.map((run) => {
    const { kind, key, values = {} } = run
    const others = chosen.filter((each) => each.kind.kind !== kind.kind || each.key !== key)
    const isChosen = others.length < chosen.length
    const [started, duration, error] = [
      values.started?.[0],
      values.duration?.[0],
      values.error?.[0],
    ]
    const steps = values.step?.map((each) => [each].flat()[0]).join(', ')
    return [
      html`<input type="checkbox" aria-label="Select ${key}" checked=${isChosen} onChange=${() => choose(isChosen ? others : [...others, run])} />`,
      linkTo(workflows.length > 1 ? `${kind.kind}/${key}` : key, { kind: kind.kind, key }),
      badge(`${[values.status?.[0]].flat()[0]}`),
      html`<span class="detail">${error ? `${error}`.replace(/^\w+: /, '') : steps}</span>`,
      ...own.map((index) =>
        values[index]
          ?.map((each) => formatValue(each, kind.timeIndexes.includes(index)))
          .join('; '),
      ),
      formatDate(Number(started)),
      formatSpan(Number(duration ?? Date.now() - Number(started))) +
        (duration === undefined ? '…' : ''),
    ]
  })
  return table(['', 'Run', 'Status', 'Step or error', ...own, 'Started', 'Duration'], rows, {
    textColumns: 4 + own.length,
    rowKeys: runs.map(({ kind, key }) => `${kind.kind}/${key}`),
  })
}
