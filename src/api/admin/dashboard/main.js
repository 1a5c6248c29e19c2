/** The dashboard's entry point. Polls the node, and renders the results. */

import { html } from 'htm/preact'
import { useState } from 'preact/hooks'
import { Audit } from './audit.js'
import { Charts } from './charts.js'
import { eventsBetween, healthNotices } from './cluster.js'
import { formatTime } from './display.js'
import { MetricHistory, parseMetrics } from './metrics.js'
import { eventItem, mount, Section, TokenForm } from './parts.js'
import { usePoll } from './poll.js'
import { Tables } from './tables.js'

/** @typedef {import('./cluster.js').Notice} Notice */

const REQUEST_TIMEOUT_MS = 5_000
const MAX_EVENTS = 30

const history = new MetricHistory()
/** Newest first. @type {(Notice & { timeMs: number })[]} */
const events = []

/** The node responded with 401 or 403. */
class AccessDenied extends Error {}

/** @param {string} path @param {string} token */
async function get(path, token) {
  const response = await fetch(path, {
    headers: token === '' ? {} : { authorization: `Bearer ${token}` },
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
  })
  if (response.status === 401 || response.status === 403) throw new AccessDenied()
  if (!response.ok) throw new Error(`GET ${path} returned ${response.status}`)
  return response.text()
}

/** Adds to `history` and `events`. @param {string} token @param {AbortSignal} signal */
async function scrapeNode(token, signal) {
  const [cluster, metrics] = await Promise.all([get('cluster', token), get('metrics', token)])
  signal.throwIfAborted()
  const [timeMs, report] = [Date.now(), JSON.parse(cluster)]
  const changes = history.latest ? eventsBetween(history.latest.report, report) : []
  for (const change of changes) events.unshift({ ...change, timeMs })
  events.splice(MAX_EVENTS)
  history.add({ timeMs, report, metrics: parseMetrics(metrics) })
  document.title = `${report.cluster} · Plasma`
}

/** The first notice is the headline. @param {string} outcome of the last poll @param {string} token @returns {readonly Notice[]} */
function noticesOf(outcome, token) {
  const { latest } = history
  if (outcome === 'denied') {
    const text = token
      ? 'The token is invalid or lacks chainfire:server:read.'
      : 'This node requires authentication.'
    return [{ severity: 'warning', text }]
  }
  if (outcome !== 'stale') return latest ? healthNotices(latest.report) : []
  const text = latest
    ? `${latest.report.node} is not responding. Showing data from ${formatTime(latest.timeMs)}.`
    : 'The node is not responding.'
  return [{ severity: 'error', text }]
}

function Dashboard() {
  // The token is kept in memory only.
  const [viewer, setViewer] = useState({ token: '' })
  const [isPaused, setPaused] = useState(false)
  const [{ outcome }, setPolled] = useState({ outcome: '' })
  /** @param {AbortSignal} signal */
  async function poll(signal) {
    const outcome = await scrapeNode(viewer.token, signal).then(
      () => 'fresh',
      (error) => (error instanceof AccessDenied ? 'denied' : 'stale'),
    )
    if (!signal.aborted) setPolled({ outcome })
    // Each further poll would add a denial to the audit log.
    return outcome === 'denied' && 'stop'
  }
  usePoll(!isPaused && poll, [viewer])
  /** @param {string} token */
  function onToken(token) {
    setViewer({ token })
    setPaused(false)
  }
  const scrape = outcome === 'denied' ? undefined : history.latest
  const [headline, ...warnings] = noticesOf(outcome, viewer.token)
  const audit = html`<${Audit} ...${{ viewer, isPaused, onToken }} />`
  return html`
    <header>
      <img src="dashboard/icon.svg" alt="" width="24" height="24" />
      <strong>Plasma</strong>
      ${scrape && html`<${Source} ...${scrape} />`}
      <button onClick=${() => setPaused(!isPaused)}>${isPaused ? 'Resume' : 'Pause'}</button>
    </header>
    <main class=${outcome}>
      <h1 id="health" role="status" class=${headline?.severity}>${headline?.text ?? 'Loading…'}</h1>
      <ul id="warnings">${warnings.map(({ severity, text }) => html`<li class=${severity}>${text}</li>`)}</ul>
      ${outcome === 'denied' && html`<${TokenForm} onToken=${onToken}>Access token or API key:<//>`}
      ${scrape && html`<${Report} scrape=${scrape}>${scrape.report.access !== 'open' && audit}<//>`}
    </main>
    <footer>
      Refreshes every 2 s while visible. The node that serves this page collects the status of the other nodes.
    </footer>`
}

/** @param {import('./metrics.js').Scrape} scrape */
const Source = ({ report: { version, cluster, node, clientUrl }, timeMs }) => html`
  <span id="source" class="muted">${version} · cluster ${cluster} · node ${node} · updated ${formatTime(timeMs)}</span>
  <a href="${clientUrl}/inspector">Inspect actors</a>`

/** @param {{ scrape: import('./metrics.js').Scrape, children: unknown }} props */
const Report = ({ scrape, children }) => html`
  <${Charts} points=${history.points} />
  <${Tables} scrape=${scrape} history=${history} />
  <div class="columns">
    <${Section} id="events" title="Events" note="since this page was opened">
      ${events.length === 0 && html`<p class="muted">No events.</p>`}
      <ol class="events">${events.map(({ timeMs, text, severity }) => eventItem(timeMs, text, severity))}</ol>
    <//>
    ${children}
  </div>`

mount(Dashboard)
