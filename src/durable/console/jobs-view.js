/** The jobs that act on many actors: their progress and their failures. */

import { html } from 'htm/preact'
import { formatDate, formatNumber } from '../../api/admin/console/display.js'
import { badge, problem, Section, table } from '../../api/admin/console/parts.js'
import { useAction, useRead } from '../../api/admin/console/read.js'
import { codeOf } from '../../api/admin/console/request.js'
import { actorLink, linkTo, pageLinks } from '../../api/admin/console/view.js'
import { get, post } from './actor-api.js'

/** @typedef {import('../core/bulk.ts').JobStatus & { id: string }} Job */

const KIND = 'plasma-bulk'
const SHOWN_JOBS = 20
const PAGE_FAILURES = 100
/** The time in a job's ID counts down from here, so that a list begins with the latest. */
const LAST_MS = 9e12

/** @param {string} id @param {string} handler @param {unknown} [input] */
const call = (id, handler, input) =>
  post(['actors', KIND, id, handler], JSON.stringify(input) ?? '')

/** @param {string} action @param {string} kind @param {object} options */
export const startJob = (action, kind, options) =>
  call(
    `${(LAST_MS - Date.now()).toString(36)}${Math.random().toString(36).slice(2, 6)}/${action}/${kind}`,
    'start',
    options,
  )

/**
 * The ended jobs of the list that was read last, by ID. A job that has ended does not change, so it
 * is not read again.
 * @type {Map<string, Job>}
 */
let ended = new Map()

/** @param {string} id @returns {Promise<Job>} */
const jobOf = async (id) => ended.get(id) ?? { id, ...(await call(id, 'status')) }

/** @returns {Promise<Job[]>} */
async function readJobs() {
  const { keys } = await get(['kinds', KIND, 'actors'])
  const unlessDenied = (/** @type {unknown} */ error) =>
    codeOf(error) === 'denied' ? [] : Promise.reject(error)
  const reads = keys
    .slice(0, SHOWN_JOBS)
    .map((/** @type {string} */ id) => jobOf(id).catch(unlessDenied))
  const jobs = (await Promise.all(reads)).flat()
  ended = new Map(jobs.filter((job) => job.endedMs).map((job) => [job.id, job]))
  return jobs
}

/** @param {{ view: import('../../api/admin/console/view.js').View }} props */
export function JobsView({ view }) {
  const { value: jobs, error } = useRead(readJobs, [])
  const [act, failure] = useAction()
  const rowKeys = (jobs ?? []).map(({ id }) => id)
  const rows = jobs?.map((job) => {
    const { id, phase, author, startedMs, endedMs, found, applied, skipped, failed } = job
    return [
      html`${id.split('/').slice(1).join(' ')}<small class="muted">${describe(job)}</small>${job.error && html`<small class="error">${job.error}</small>`}`,
      badge(phase),
      html`${formatDate(startedMs)}<small class="muted">${author}</small>`,
      endedMs
        ? ''
        : html`<progress max=${found || 1} value=${applied + skipped + failed} /> <button onClick=${() => act(call(id, 'stop'))}>Stop</button>`,
      ...[found, applied, skipped].map(formatNumber),
      failed > 0 ? linkTo(formatNumber(failed), { view: 'jobs', job: id }) : 0,
    ]
  })
  return html`<main>
    <h1 id="title">Jobs</h1>
    <p class="muted">A job applies one action, such as a retry, to many runs. You start it from the list of ${linkTo('runs', { view: 'runs' })}. The job continues in the cluster if you close this page.</p>
    ${problem(failure ?? error)}
    <div id="jobs">${table(['Job', 'Phase', 'Started', '', 'Found', 'Applied', 'Skipped', 'Failed'], rows ?? [], { textColumns: 4, rowKeys })}</div>
    ${view.job && html`<${Failures} id=${view.job} after=${view.after} />`}
  </main>`
}

/** @param {Job} job */
const describe = ({ options }) =>
  options?.all
    ? 'all'
    : Object.entries(options?.where ?? {})
        .map(([index, condition]) => [index, ...Object.values(condition)].join(' '))
        .join(', ')

/** @param {{ id: string, after: string | undefined }} props */
function Failures({ id, after }) {
  /** @type {{ value?: { key: string, value: string }[], error?: unknown }} */
  const { value = [], error } = useRead(() => call(id, 'failures', after), [id, after])
  const kind = id.split('/')[2] ?? ''
  const links = pageLinks('after', value[PAGE_FAILURES - 1]?.key ?? '')
  return html`<${Section} id="failures" title="Failures" links=${links}>
    ${problem(error)}${table(
      ['Actor', 'Error'],
      value.map(({ key, value }) => [actorLink({ kind, key }), value]),
    )}
  <//>`
}
