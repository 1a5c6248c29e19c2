/** Lists the latest denied and failed requests from the node's audit log. Requires `iam:audit:read`. */

import { byId, eventItem, setChildren, setText } from './display.js'

/**
 * A record from `/v1/iam/audit`, which encodes 64-bit integers as strings.
 * @typedef {Readonly<Record<'atMs' | 'principal' | 'action' | 'resource' | 'reason' | 'source' | 'count', string>>} AuditRecord
 */

const MAX_RECORDS = 20
const OUTCOMES = ['denied', 'failed']
const TIMEOUT_MS = 10_000

export class AuditPanel {
  /** A token that failed is not tried again, because each attempt would add a denial to the audit log. */
  #failedToken = ''

  /** @param {string} token empty if the user has not entered one */
  async refresh(token) {
    if (token === this.#failedToken) return
    try {
      const pages = await Promise.all(OUTCOMES.map((outcome) => fetchRecords(outcome, token)))
      const records = pages.flat().sort((a, b) => Number(b.atMs) - Number(a.atMs))
      setText(byId('audit-status'), records.length === 0 ? 'No denied requests.' : '')
      setChildren(byId('audit-records'), records.slice(0, MAX_RECORDS).map(recordItem))
      byId('token-form').hidden = true
    } catch (error) {
      this.#failedToken = token
      setText(byId('audit-status'), error instanceof Error ? error.message : String(error))
      setChildren(byId('audit-records'), [])
      byId('token-form').hidden = false
    }
  }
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
