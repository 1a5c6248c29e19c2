/**
 * The overview page. It lists what needs an operator's attention: cluster problems, parked and
 * failed runs, dead letters and backlogs.
 */

import { html } from 'htm/preact'
import { healthNotices } from '../../api/admin/console/cluster.js'
import { formatNumber, formatSpan } from '../../api/admin/console/display.js'
import { problem, Section, table } from '../../api/admin/console/parts.js'
import { useRead } from '../../api/admin/console/read.js'
import { codeOf, getPage } from '../../api/admin/console/request.js'
import { hashWith, linkTo } from '../../api/admin/console/view.js'
import { get } from './actor-api.js'
import { errorTable, readErrors } from './run-errors.js'
import { FILTER, STATUSES } from './selection.js'

/** @typedef {import('../core/counts.ts').KindCounts} KindCounts */

/** A shorter wait is not a backlog. */
const LONG_WAIT_MS = 5000

/** @param {{ kinds: import('./actor-api.js').Kind[] }} props */
export function Overview({ kinds }) {
  /** @type {{ value?: import('../core/counts.ts').ClusterCounts, error?: unknown }} */
  const counts = useRead(() => get(['counts']), [])
  /** @type {{ value?: { queues: import('../core/task-queues.ts').QueueStatus[] }, error?: unknown }} */
  const queues = useRead(() => get(['queues']), [])
  const health = useRead(async () => healthNotices(await (await getPage('cluster')).json()), [])
  const all = counts.value?.kinds ?? []
  const total = (/** @type {string} */ status) =>
    all.reduce((sum, { statuses }) => sum + (statuses[status] ?? 0), 0)
  const troubled = kinds.filter(({ kind }) =>
    all.some((each) => each.kind === kind && (each.statuses.parked || each.statuses.failed)),
  )
  const errors = useRead(
    (signal) =>
      readErrors(
        troubled.map((kind) => ({ kind, where: {} })),
        signal,
      ),
    [total('parked'), total('failed')],
    false,
  )
  const items = [
    ...(health.value ?? []).flatMap(({ severity, text }) =>
      severity === 'ok' ? [] : item(severity, text, { view: 'cluster' }),
    ),
    ...['parked', 'failed'].flatMap((status) =>
      total(status) > 0
        ? item(
            status === 'failed' ? 'error' : 'warning',
            `${plural(total(status), `${status} run`)}`,
            { view: 'runs', [`${FILTER}status`]: status },
          )
        : [],
    ),
    ...all.flatMap(itemsOfKind),
    ...(queues.value?.queues ?? []).flatMap(itemsOfQueue),
  ]
  const workflows = all.filter(({ statuses }) => Object.keys(statuses).length > 0)
  const rowKeys = workflows.map(({ kind }) => kind)
  const rows = workflows.map(({ kind, statuses }) => [
    linkTo(kind, { view: 'runs', kind }),
    ...STATUSES.map((each) => countLink(kind, each, statuses[each])),
  ])
  const failures = [counts.error, queues.error, health.error, errors.error]
  const title = counts.value
    ? items.length > 0
      ? 'Needs attention'
      : 'Nothing needs attention'
    : 'Loading…'
  return html`<main>
    <h1 id="title">${counts.error ? 'Overview' : title}</h1>
    <p class="muted">${health.value?.[0]?.severity === 'ok' && health.value[0].text}</p>
    ${failures.filter((each) => codeOf(each) !== 'denied').map(problem)}
    ${failures.some((each) => codeOf(each) === 'denied') && html`<p class="muted">This overview is incomplete, because you lack the permission to read some of its data, such as nodes or task queues.</p>`}
    <ul id="attention">${items}</ul>
    ${errors.value?.length ? html`<${Section} id="errors" title="Parked and failed runs, by error">${errorTable(errors.value, {})}<//>` : undefined}
    ${rows.length > 0 && html`<${Section} id="workflows" title="Runs" note=${counts.value?.isExact ? '' : 'still being counted'}>${table(['Workflow', ...STATUSES], rows, { textColumns: 1, hasRowHeadings: true, rowKeys })}<//>`}
  </main>`
}

/**
 * Returns an item of the list. Its key keeps the keyboard's focus on it when others appear above,
 * and when its numbers change.
 * @param {string} severity @param {string} text @param
 * {import('../../api/admin/console/view.js').View} view
 */
const item = (severity, text, view) =>
  html`<li key=${hashWith(view, {}) + text.replace(/[\d.,]+/g, '')} class=${severity}>${linkTo(text, view)}</li>`

/** @param {number} count @param {string} noun */
const plural = (count, noun) => `${formatNumber(count)} ${noun}${count === 1 ? '' : 's'}`

/** @param {string} kind @param {string} status @param {number | undefined} count */
const countLink = (kind, status, count) =>
  count
    ? linkTo(formatNumber(count), { view: 'runs', kind, [`${FILTER}status`]: status })
    : html`<span class="muted">0</span>`

/** @param {KindCounts} counts */
const itemsOfKind = ({ kind, deadLetters, backlog }) => [
  ...(deadLetters > 0
    ? [item('error', `${plural(deadLetters, 'dead letter')} in ${kind}`, { kind, dead: '1' })]
    : []),
  ...Object.entries(backlog).map(([effect, count]) =>
    item(
      'warning',
      `The effect "${effect}" of ${kind} has ${plural(count, 'attempt')} waiting to start`,
      {
        view: 'effects',
      },
    ),
  ),
]

/** @param {import('../core/task-queues.ts').QueueStatus} status */
function itemsOfQueue({ queue, unserved, oldestWaitMs }) {
  if (unserved.length > 0)
    return item(
      'error',
      `The task queue "${queue}" has no worker for ${unserved.length === 1 ? 'this effect' : 'these effects'}: ${unserved.join(', ')}`,
      {
        view: 'effects',
      },
    )
  return oldestWaitMs < LONG_WAIT_MS
    ? []
    : item(
        'warning',
        `An effect has waited ${formatSpan(oldestWaitMs)} for a worker of the task queue "${queue}"`,
        {
          view: 'effects',
        },
      )
}
