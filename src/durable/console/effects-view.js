/** Effects and queues: their backlogs, their workers, and their pauses. */

import { html } from 'htm/preact'
import { formatDate, formatNumber, formatSpan } from '../../api/admin/console/display.js'
import { badge, problem, Section, table } from '../../api/admin/console/parts.js'
import { useAction, useRead } from '../../api/admin/console/read.js'
import { linkTo } from '../../api/admin/console/view.js'
import { get, post } from './actor-api.js'

/** @typedef {import('../core/pauses.ts').Pause} Pause */

const NONE = html`<p class="muted">None.</p>`

/** None if the viewer may not know. @returns {readonly Pause[]} */
export const usePauses = () => useRead(() => get(['pauses']), []).value?.pauses ?? []

/** @returns {readonly import('../core/task-queues.ts').QueueStatus[]} */
export const useQueues = () => useRead(() => get(['queues']), []).value?.queues ?? []

/** @param {readonly Pause[]} pauses @param {string} effect @param {string | undefined} queue */
export const isPaused = (pauses, effect, queue) =>
  pauses.some(
    ({ scope, name }) => scope === 'all' || name === (scope === 'effect' ? effect : queue),
  )

export function PauseBanner() {
  const describe = (/** @type {Pause} */ { scope, name, author, atMs }) =>
    `${name ? `the ${scope} ${name}` : 'all effects'} (${author}, ${formatDate(atMs)})`
  const text = usePauses().map(describe).join(', ')
  return (
    text &&
    html`<p id="paused" class="warning" role="status">Paused: ${linkTo(text, { view: 'effects' })}</p>`
  )
}

/** @param {{ kinds: import('./actor-api.js').Kind[] }} props */
export function EffectsView({ kinds }) {
  const [pauses, queues] = [usePauses(), useQueues()]
  /** @type {{ value?: import('../core/counts.ts').ClusterCounts }} */
  const { value: counts } = useRead(() => get(['counts']), [])
  const [act, error] = useAction()
  /** @param {string} scope @param {string} name */
  function toggle(scope, name) {
    const isOn = pauses.some((each) => each.scope === scope && each.name === name)
    const label = `${isOn ? 'Resume' : 'Pause'} ${name || 'all effects'}`
    const change = () => act(post(['pauses'], JSON.stringify({ scope, name, isPaused: !isOn })))
    return html`<button aria-label=${label} onClick=${change}>${name ? label.split(' ')[0] : label}</button>`
  }
  /** @param {string} scope @param {readonly string[]} known */
  const namesOf = (scope, known) =>
    [
      ...new Set([...known, ...pauses.flatMap((each) => (each.scope === scope ? each.name : []))]),
    ].sort()
  const effectNames = namesOf(
    'effect',
    kinds.flatMap((each) => each.effects),
  )
  const effects = effectNames.map((name) => [
    [name, ' ', isPaused(pauses, name, undefined) && badge('paused')],
    kinds.flatMap(({ kind, effects }) => (effects.includes(name) ? kind : [])).join(', '),
    formatNumber(counts?.kinds.reduce((sum, { backlog }) => sum + (backlog[name] ?? 0), 0) ?? 0),
    toggle('effect', name),
  ])
  const queueNames = namesOf(
    'queue',
    queues.map(({ queue }) => queue),
  )
  const rows = queueNames.map((name) => {
    const {
      workers = 0,
      backlog = 0,
      oldestWaitMs = 0,
      unserved = [],
    } = queues.find(({ queue }) => queue === name) ?? {}
    return [
      [name, ' ', isPaused(pauses, '', name) && badge('paused')],
      html`<span class="error">${unserved.join(', ')}</span>`,
      ...[workers, backlog].map(formatNumber),
      backlog > 0 ? formatSpan(oldestWaitMs) : '',
      toggle('queue', name),
    ]
  })
  return html`<main>
    <h1 id="title">Effects and queues</h1>
    <p class="muted">While an effect is paused, no new attempt of it starts, and the runs that need it wait. Attempts that are already running finish.</p>
    <p class="actions">${toggle('all', '')}</p>
    ${problem(error)}
    <${Section} id="effects" title="Effects">${table(['Effect', 'Used by', 'Backlog', ''], effects, { textColumns: 2, rowKeys: effectNames }) ?? NONE}<//>
    <${Section} id="queues" title="Task queues">${table(['Queue', 'Effects without a worker', 'Workers', 'Backlog', 'Oldest wait', ''], rows, { textColumns: 2, rowKeys: queueNames }) ?? NONE}<//>
    <${Workers} queues=${queues} />
  </main>`
}

/** @param {{ queues: ReturnType<typeof useQueues> }} props */
function Workers({ queues }) {
  const rows = queues.flatMap(({ queue, listedWorkers = [] }) =>
    listedWorkers.map(({ name, effects, silentMs }) => [
      name,
      queue,
      effects.join(', '),
      `${formatSpan(silentMs)} ago`,
    ]),
  )
  const total = queues.reduce((sum, { workers }) => sum + workers, 0)
  const note = rows.length < total && `only ${rows.length} of ${formatNumber(total)} are listed`
  return html`<${Section} id="workers" title="Workers" note=${note}>
    ${table(['Worker', 'Task queue', 'Effects', 'Last seen'], rows, { textColumns: 3 })}
    ${total === 0 && html`<p class="muted">No worker is connected.</p>`}
  <//>`
}
