/** The status of a workflow's run, and what an operator can do to it. */

import { html } from 'htm/preact'
import { CallForm } from './call-form.js'
import { formatDate, formatSpan, indented } from './display.js'
import { exception, Section } from './parts.js'

/** A workflow's other handlers are its signals. */
const RUN_HANDLERS = ['start', 'startWith', 'cancel', 'resume', 'status', 'view', 'steps', 'result']

/** @param {{ kind: string, key: string }} actor */
const nameOf = ({ kind, key }) => `${kind}/${key}`

const STYLES = {
  none: 'muted',
  running: 'accent',
  parked: 'warning',
  completed: 'ok',
  failed: 'error',
  cancelled: 'muted',
}

/** @param {{ kind: import('./actor-api.js').Kind, run: any, call: import('./call-form.js').Call, reply: unknown }} props `run` is its state */
export function RunPanel({ kind, run, call, reply }) {
  const { waitingFor = [], heldBy = {}, unread = {}, view, value, error, startedMs, endedMs } = run
  /** @type {keyof typeof STYLES} */
  const status = run.status
  const isLive = status === 'running' || status === 'parked'
  const signals = kind.handlers.filter((name) => !RUN_HANDLERS.includes(name))
  const facts = [
    `started ${formatDate(startedMs)}`,
    endedMs && `took ${formatSpan(endedMs - startedMs)}`,
    isLive && waitingFor.length > 0 && `waits for ${waitingFor.join(', ')}`,
    ...Object.entries(heldBy).map(
      ([limiter, all]) => `${limiter} is held by ${all.map(nameOf).join(', ')}`,
    ),
    ...Object.entries(unread).map(([name, count]) => `${count} unread ${name}`),
  ]
  // Only force ends a run whose own code has parked it, or that has gone on after a cancellation.
  const force = (status === 'parked' && error?.step === undefined) || run.isCancelled === true
  const question = force ? 'End this run without running more of its code?' : 'Cancel this run?'
  const cancel = () => confirm(question) && call('cancel', JSON.stringify({ force }))
  const signal = html`<${Section} id="signal" title="Send a signal">
    <${CallForm} kind=${kind.kind} handlers=${signals} call=${call} action="Signal" />
  <//>`
  return html`<div class="columns">
    <${Section} id="run" title="Run">
      <p><b class="badge ${STYLES[status]}">${status}</b> <span class="muted">${facts.filter(Boolean).join(' · ')}</span></p>
      ${view !== undefined && html`<pre>${indented(view)}</pre>`}
      ${value !== undefined && html`<pre>${indented(value)}</pre>`}
      ${error && exception([error.step, error.code, error.message].filter(Boolean).join(': '), error.stack)}
      <p class="actions">
        ${status === 'parked' && html`<button onClick=${() => call('resume', '')}>Resume</button>`}
        ${isLive && html`<button onClick=${cancel}>${force ? 'Cancel by force' : 'Cancel'}</button>`}
      </p>
      ${reply}
    <//>
    ${isLive && signals.length > 0 && signal}
  </div>`
}
