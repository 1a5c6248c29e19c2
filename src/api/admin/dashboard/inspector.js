/** The inspector's entry point. */

import { html } from 'htm/preact'
import { codeOf, get, getToken, messageOf, setToken } from './actor-api.js'
import { ActorList } from './actor-list.js'
import { ActorView } from './actor-view.js'
import { mount, TokenForm } from './parts.js'
import { useEvent } from './poll.js'
import { useRead } from './read.js'
import { Search } from './search.js'
import { currentView, hashWith, link } from './view.js'

/** Reloading drops all that the last viewer has seen. @param {string} token */
function signIn(token) {
  setToken(token)
  location.reload()
}

function Inspector() {
  const { value, error } = useRead(() => get(['kinds']), [])
  const needsToken = codeOf(error) === 'unauthenticated'
  const form = html`<${TokenForm} onToken=${signIn}>
    Access token or API key, kept for this tab only. <code>plasma iam token</code> prints yours.
  <//>`
  return html`
    <header>
      <img src="inspector/icon.svg" alt="" width="24" height="24" />
      <strong>Plasma</strong>
      <span class="muted">Actor inspector</span>
      ${!needsToken && getToken() && html`<button onClick=${() => signIn('')}>Sign out</button>`}
    </header>
    <p id="status" class="error" role="alert">${error && (!needsToken || getToken()) ? messageOf(error) : null}</p>
    ${needsToken ? form : value && html`<${Panes} all=${value.kinds} />`}`
}

/** @param {{ all: import('./actor-api.js').Kind[] }} props */
function Panes({ all }) {
  useEvent(window, 'hashchange')
  const kinds = all.filter((each) => each.durable)
  const view = currentView()
  const { kind: name = kinds[0]?.kind, key } = view
  const kind = kinds.find((each) => each.kind === name) ?? { kind: name, handlers: [] }
  const title = name ? `${name}${key ? `/${key}` : ''}` : 'No actors yet'
  document.title = `${title} · Plasma`
  const hint = name
    ? 'Select an actor, or open any key to call its handlers.'
    : 'Deploy some with plasma deploy or plasma dev.'
  const items = kinds.map(
    ({ kind }) => html`<li>${link(kind, hashWith({ kind }, {}), kind === name)}</li>`,
  )
  return html`<div id="panes">
    <nav aria-label="Actors">
      <h2>Kinds</h2>
      <ul id="kinds">${items}</ul>
      ${name && html`<${ActorList} key=${name} kind=${name} view=${view} />`}
    </nav>
    <main key=${name}>
      <h1 id="title">${title}</h1>
      ${name && key ? html`<${ActorView} kind=${kind} view=${view} />` : html`<p class="muted">${hint}</p><${Search} kind=${kind} view=${view} />`}
    </main>
  </div>`
}

mount(Inspector)
