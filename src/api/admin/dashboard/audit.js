/** Lists the latest denied and failed requests from the node's audit log. Requires `iam:audit:read`. */

import { html } from 'htm/preact'
import { useState } from 'preact/hooks'
import { eventItem, Section, TokenForm } from './parts.js'
import { usePoll } from './poll.js'

/**
 * A record from `/v1/iam/audit`, which encodes 64-bit integers as strings.
 * @typedef {Readonly<Record<'atMs' | 'principal' | 'action' | 'resource' | 'reason' | 'source' | 'count', string>>} AuditRecord
 */

const MAX_RECORDS = 20
const OUTCOMES = ['denied', 'failed']
const TIMEOUT_MS = 10_000
const INTERVAL_MS = 10_000

/** @param {{ viewer: { token: string }, isPaused: boolean, onToken: (token: string) => void }} props */
export function Audit({ viewer, isPaused, onToken }) {
  const [records, setRecords] = useState(/** @type {AuditRecord[] | undefined} */ (undefined))
  const [failure, setFailure] = useState({ token: '', text: '' })
  // A token that failed is not tried again, because each attempt would add a denial to the audit log.
  const hasFailed = viewer.token === failure.token
  async function poll() {
    try {
      const pages = await Promise.all(OUTCOMES.map((each) => fetchRecords(each, viewer.token)))
      setRecords(pages.flat().sort((a, b) => Number(b.atMs) - Number(a.atMs)))
    } catch (error) {
      setFailure({ ...viewer, text: error instanceof Error ? error.message : String(error) })
      setRecords(undefined)
    }
  }
  usePoll(!isPaused && !hasFailed && poll, [viewer], INTERVAL_MS)
  const form = html`<${TokenForm} onToken=${onToken}>
    Reading the audit log requires <code>iam:audit:read</code>. Access token or API key:
  <//>`
  return html`<${Section} id="audit" title="Denied requests" note="on this node">
    ${hasFailed && form}
    <p class="muted" role="status">${hasFailed ? failure.text : records?.length === 0 && 'No denied requests.'}</p>
    <ol class="events">${records?.slice(0, MAX_RECORDS).map(recordItem)}</ol>
  <//>`
}

/** @param {string} outcome @param {string} token @returns {Promise<readonly AuditRecord[]>} */
async function fetchRecords(outcome, token) {
  const query = new URLSearchParams({ outcome, newestFirst: 'true', limit: String(MAX_RECORDS) })
  const response = await fetch(`v1/iam/audit?${query}`, {
    headers: { authorization: `Bearer ${token}` },
    signal: AbortSignal.timeout(TIMEOUT_MS),
  })
  const body = await response.json()
  if (!response.ok) throw new Error(body.error.message)
  return body.records
}

/** @param {AuditRecord} record */
function recordItem({ atMs, principal, action, resource, reason, source, count }) {
  const caller = `${principal || 'unauthenticated caller'} from ${source || 'this node'}`
  const request = resource === '' ? action : `${action} on ${resource}`
  const repeats = count === '1' ? '' : ` (${count} times)`
  return eventItem(Number(atMs), `${caller}: ${request}${repeats}. ${reason}`)
}
