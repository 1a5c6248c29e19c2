/** The schedules, with their next times and their last runs. */

import { html } from 'htm/preact'
import { formatDate, formatSpan } from '../../api/admin/console/display.js'
import { badge, problem, table } from '../../api/admin/console/parts.js'
import { useAction, useRead } from '../../api/admin/console/read.js'
import { actorLink, linkTo } from '../../api/admin/console/view.js'
import { get, post } from './actor-api.js'

/** @typedef {import('../../api/admin/console/view.js').ActorId & { state: Omit<import('../workflows/schedule.ts').ScheduleStatus, 'running'> }} Schedule */

/** Of each kind. */
const SHOWN_KEYS = 25

/** @param {string} kind */
async function readKind(kind) {
  /** @type {{ keys: string[], more: boolean }} */
  const { keys, more } = await get(['kinds', kind, 'actors'])
  /** @type {(key: string) => Promise<Schedule>} */
  const read = async (key) => ({
    kind,
    key,
    state: (await get(['actors', kind, key, 'state'])).state,
  })
  return {
    kind,
    more: more || keys.length > SHOWN_KEYS,
    all: await Promise.all(keys.slice(0, SHOWN_KEYS).map(read)),
  }
}

/** @param {{ kinds: import('./actor-api.js').Kind[] }} props */
export function SchedulesView({ kinds }) {
  const names = kinds.flatMap(({ kind, role }) => (role === 'schedule' ? kind : []))
  const { value = [], error } = useRead(() => Promise.all(names.map(readKind)), [names.join()])
  const [act, failure] = useAction()
  /** @param {Schedule} schedule */
  function rowOf({ kind, key, state: { repeat, isPaused, nextMs, last, skipped, missed, error } }) {
    const button = (/** @type {string} */ text) =>
      html`<button onClick=${() => act(post(['actors', kind, key, text.toLowerCase()], ''))}>${text}</button> `
    return [
      [actorLink({ kind, key }), error && html`<small class="error">${error}</small>`],
      repeat &&
        ('everyMs' in repeat
          ? `every ${formatSpan(repeat.everyMs)}`
          : `${repeat.cron} (${repeat.timeZone})`),
      isPaused ? badge('paused') : formatDate(nextMs),
      last && [badge(last.status), html`<small class="muted">${last.key}</small>`],
      skipped,
      missed,
      [button(isPaused ? 'Resume' : 'Pause'), button('Trigger')],
    ]
  }
  const schedules = value.flatMap(({ all }) => all)
  const rows = schedules.map(rowOf)
  const rowKeys = schedules.map(({ kind, key }) => `${kind}/${key}`)
  return html`<main>
    <h1 id="title">Schedules</h1>
    ${problem(failure ?? error)}
    <div id="schedules">${table(['Schedule', 'Repeats', 'Next', 'Last run', 'Skipped', 'Missed', ''], rows, { textColumns: 4, rowKeys }) ?? html`<p class="muted">No schedule is set.</p>`}</div>
    <p class="actions">${value.map(({ kind, more }) => more && linkTo(`All keys of ${kind}`, { kind }))}</p>
  </main>`
}
