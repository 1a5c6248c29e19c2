/** The dashboard's entry point. Polls the node while the page is visible, one poll at a time, and renders the results. */

import { AuditPanel } from './audit.js'
import { Charts } from './charts.js'
import { eventsBetween, healthNotices } from './cluster.js'
import { byId, element, eventItem, formatTime, setChildren, setText } from './display.js'
import { MetricHistory, parseMetrics } from './metrics.js'
import { renderTables } from './tables.js'

/** @typedef {import('./cluster.js').Notice} Notice */

const POLL_INTERVAL_MS = 2_000
const REQUEST_TIMEOUT_MS = 5_000
const POLLS_PER_AUDIT_REFRESH = 5
const MAX_EVENTS = 30

const history = new MetricHistory()
const charts = new Charts()
const audit = new AuditPanel()
/** Kept in memory only. Empty until the user enters one. */
let token = ''
let isPaused = false
let isPolling = false
let polls = 0
/** @type {ReturnType<typeof setTimeout> | undefined} */
let timer

/** The node responded with 401 or 403. */
class AccessDenied extends Error {}

/** @param {string} path */
async function get(path) {
  const response = await fetch(path, {
    headers: token === '' ? {} : { authorization: `Bearer ${token}` },
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
  })
  if (response.status === 401 || response.status === 403) throw new AccessDenied()
  if (!response.ok) throw new Error(`GET ${path} returned ${response.status}`)
  return response.text()
}

async function poll() {
  if (isPolling) return
  isPolling = true
  clearTimeout(timer)
  try {
    const [report, metrics] = await Promise.all([get('cluster'), get('metrics')])
    const previous = history.latest
    const scrape = {
      timeMs: Date.now(),
      report: JSON.parse(report),
      metrics: parseMetrics(metrics),
    }
    history.add(scrape)
    if (previous !== undefined) addEvents(eventsBetween(previous.report, scrape.report))
    render(scrape)
    if (polls++ % POLLS_PER_AUDIT_REFRESH === 0) void audit.refresh(token)
  } catch (error) {
    // Each further poll would add a denial to the audit log, so polling stops until a token is entered.
    if (error instanceof AccessDenied) return renderSignIn()
    renderUnreachable()
  } finally {
    isPolling = false
  }
  if (!isPaused && !document.hidden) timer = setTimeout(poll, POLL_INTERVAL_MS)
}

/** @param {import('./metrics.js').Scrape} scrape */
function render(scrape) {
  const { cluster, node, version, access } = scrape.report
  document.title = `${cluster} · Plasma`
  document.body.classList.remove('stale')
  setSignInMode(false)
  setText(
    byId('source'),
    `${version} · cluster ${cluster} · node ${node} · updated ${formatTime(scrape.timeMs)}`,
  )
  renderHealth(healthNotices(scrape.report))
  charts.update(history.points)
  renderTables(scrape, history)
  byId('inspector').hidden = false
  byId('inspector').setAttribute('href', `${scrape.report.clientUrl}/inspector`)
  byId('audit').hidden = access === 'open'
}

/** The first notice is the headline. @param {readonly Notice[]} notices */
function renderHealth([headline, ...warnings]) {
  byId('health').className = headline?.severity ?? ''
  setText(byId('health'), headline?.text ?? '')
  const items = warnings.map(({ severity, text }) => element('li', { class: severity }, text))
  setChildren(byId('warnings'), items)
}

function renderSignIn() {
  setSignInMode(true)
  byId('token-form').hidden = false
  const text =
    token === ''
      ? 'This node requires authentication.'
      : 'The token is invalid or lacks chainfire:server:read.'
  renderHealth([{ severity: 'warning', text }])
}

/** In sign-in mode the token form replaces the page's sections. Otherwise it is part of the audit panel. @param {boolean} enabled */
function setSignInMode(enabled) {
  if (document.body.classList.contains('sign-in') === enabled) return
  document.body.classList.toggle('sign-in', enabled)
  if (enabled) byId('warnings').after(byId('token-form'))
  else byId('audit-status').before(byId('token-form'))
}

function renderUnreachable() {
  const { latest } = history
  document.body.classList.add('stale')
  const text = latest
    ? `${latest.report.node} is not responding. Showing data from ${formatTime(latest.timeMs)}.`
    : 'The node is not responding.'
  renderHealth([{ severity: 'error', text }])
}

/** @param {readonly Notice[]} events */
function addEvents(events) {
  const list = byId('events')
  for (const { severity, text } of events) list.prepend(eventItem(Date.now(), text, severity))
  while (list.children.length > MAX_EVENTS) list.lastElementChild?.remove()
  byId('no-events').hidden = list.children.length > 0
}

byId('token-form').addEventListener('submit', (event) => {
  event.preventDefault()
  const input = /** @type {HTMLInputElement} */ (byId('token'))
  token = input.value.trim()
  input.value = ''
  void poll()
  void audit.refresh(token)
})
byId('pause').addEventListener('click', () => {
  isPaused = !isPaused
  setText(byId('pause'), isPaused ? 'Resume' : 'Pause')
  if (isPaused) clearTimeout(timer)
  else void poll()
})
document.addEventListener('visibilitychange', () => {
  if (document.hidden) clearTimeout(timer)
  else if (!isPaused) void poll()
})
void poll()
