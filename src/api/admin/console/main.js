/** The console's entry point: one header, and the view that the URL names. */

import { html, render } from 'htm/preact'
import { useState } from 'preact/hooks'
import { codeOf, get, getToken, messageOf, signIn } from './actor-api.js'
import { ActorsView } from './actors-view.js'
import { ClusterView } from './cluster-view.js'
import { DeploymentsView } from './deployments-view.js'
import { EffectsView, PauseBanner } from './effects-view.js'
import { JobsView } from './jobs-view.js'
import { Overview } from './overview.js'
import { TokenForm } from './parts.js'
import { useEvent } from './poll.js'
import { useRead } from './read.js'
import { RunsView } from './runs-view.js'
import { SchedulesView } from './schedules-view.js'
import { currentView, link } from './view.js'

/** @type {Readonly<Record<string, [title: string, View: Function]>>} */
const VIEWS = {
  overview: ['Overview', Overview],
  runs: ['Runs', RunsView],
  actors: ['Actors', ActorsView],
  schedules: ['Schedules', SchedulesView],
  effects: ['Effects and queues', EffectsView],
  jobs: ['Jobs', JobsView],
  deployments: ['Deployments', DeploymentsView],
  cluster: ['Cluster', ClusterView],
}

function Console() {
  useEvent(window, 'hashchange')
  /** @type {{ value?: { kinds: import('./actor-api.js').Kind[] }, error?: unknown }} */
  const { value, error } = useRead(() => get(['kinds']), [])
  const [clientUrl, setClientUrl] = useState('')
  const view = currentView()
  // The HTTP port serves no actors, so its links lead to the client port.
  const isHttpPort = codeOf(error) === 'no-page'
  const needsToken = codeOf(error) === 'unauthenticated'
  const name = isHttpPort ? 'cluster' : (view.view ?? (view.kind ? 'actors' : 'overview'))
  const [title = '', View = Overview] = VIEWS[name] ?? []
  const kinds = value?.kinds
  const isRun =
    view.key && kinds?.some(({ kind, role }) => kind === view.kind && role === 'workflow')
  const links = Object.entries(VIEWS).map(([each, [text]]) =>
    link(
      text,
      `${isHttpPort && each !== name ? `${clientUrl}/console` : ''}#view=${each}`,
      each === (isRun ? 'runs' : name),
    ),
  )
  document.title = `${view.key ? `${view.kind}/${view.key}` : title} · Plasma`
  const isQuiet = !error || isHttpPort || (needsToken && !getToken())
  return html`
    <header>
      <img src="console/icon.svg" alt="" width="24" height="24" />
      <strong>Plasma</strong>
      <nav id="views" class="tabs" aria-label="Views">${isHttpPort && !clientUrl ? undefined : links}</nav>
      ${!needsToken && getToken() && html`<button onClick=${() => signIn('')}>Sign out</button>`}
    </header>
    <p id="status" class="error" role="alert">${isQuiet ? null : messageOf(error)}</p>
    ${needsToken && html`<${TokenForm}>Access token or API key, kept for this tab only. <code>plasma iam token</code> prints yours.<//>`}
    ${kinds && !needsToken && html`<${PauseBanner} />`}
    ${(kinds || (error && name === 'cluster')) && !needsToken && html`<${View} kinds=${kinds} view=${view} onClientUrl=${isHttpPort && setClientUrl} />`}
    <footer class="muted">Plasma is an actor-model cluster runtime for TypeScript, with a deterministic simulator.</footer>`
}

render(html`<${Console} />`, /** @type {HTMLElement} */ (document.getElementById('page')))
