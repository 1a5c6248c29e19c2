/** `/health`, `/livez`, `/readyz`, `/ready`, `/version`, worded as etcd words them. */

import type { Meter } from '../../base/ports/meter.ts'
import { onlyMethod, type Page, type Pages, text } from '../../rpc/http/page.ts'
import type { Chainfire } from '../chainfire/router/chainfire.ts'
import { type Check, livezChecks, readFailure, readyzChecks, runChecks } from './health.ts'

export interface Versions {
  readonly etcdserver: string
  readonly etcdcluster: string
  readonly storage: string
}

export interface HealthPagesParts {
  readonly chainfire: Chainfire
  readonly versions: Versions
  readonly meter: Meter
  /** Fails while the node rejects writes for lack of disk space. */
  readonly space?: Check
  /** On a node that is only a FlareDB store, this replaces the checks that ask Chainfire. */
  readonly storeOnly?: Check | undefined
  /** What `/ready` asks besides; etcd's pages stay as etcd has them. */
  readonly checks?: readonly Check[]
}

export function healthPages(parts: HealthPagesParts): Pages {
  const { chainfire, versions, space, storeOnly, checks = [] } = parts
  const readyz = [...(storeOnly ? [storeOnly] : readyzChecks(chainfire)), ...(space ? [space] : [])]
  return {
    '/health': onlyMethod('GET', healthPage(parts)),
    ...checkPages('/livez', storeOnly ? [] : livezChecks(chainfire)),
    ...checkPages('/readyz', readyz),
    '/ready': onlyMethod('GET', checksPage([...readyz, ...checks])),
    '/version': onlyMethod('GET', versionPage(chainfire, versions)),
  }
}

function healthPage(parts: HealthPagesParts): Page {
  const { meter } = parts
  return async ({ url }) => {
    const reason = await unhealthy(parts, url.searchParams)
    meter.count(reason === '' ? 'etcd_server_health_success' : 'etcd_server_health_failures')
    const body = JSON.stringify({ health: reason === '' ? 'true' : 'false', reason })
    return reason === '' ? text(200, body) : text(503, `${body}\n`)
  }
}

/** In etcd's order: the space alarm unless it is excluded, a leader, a read. Empty when healthy. */
async function unhealthy(parts: HealthPagesParts, query: URLSearchParams): Promise<string> {
  const { chainfire, space, storeOnly } = parts
  const serializable = query.get('serializable') === 'true'
  if (!query.getAll('exclude').includes('NOSPACE') && (await space?.run())) return 'ALARM NOSPACE'
  if (storeOnly) return serializable ? '' : ((await storeOnly.run()) ?? '')
  if (!serializable) {
    const { leader } = await chainfire.status()
    if (leader === undefined) return 'RAFT NO LEADER'
  }
  const failure = await readFailure(chainfire, serializable)
  return failure === undefined ? '' : `RANGE ERROR:${failure}`
}

/** All checks of a kind, and each by itself below. */
function checkPages(path: string, checks: readonly Check[]): Pages {
  const single = checks.map((check) => [
    `${path}/${check.name}`,
    onlyMethod('GET', checksPage([check])),
  ])
  return { [path]: onlyMethod('GET', checksPage(checks)), ...Object.fromEntries(single) }
}

function checksPage(checks: readonly Check[]): Page {
  return async ({ url }) => {
    const excluded = new Set(url.searchParams.getAll('exclude'))
    const results = await runChecks(checks.filter(({ name }) => !excluded.has(name)))
    const lines = results.map(({ name, failure }) =>
      failure === undefined ? `[+]${name} ok\n` : `[-]${name} failed: ${failure}\n`,
    )
    const failed = results.some(({ failure }) => failure !== undefined)
    if (failed) return text(503, `${lines.join('')}\n`)
    return text(200, url.searchParams.has('verbose') ? `${lines.join('')}ok\n` : 'ok\n')
  }
}

/** No cluster version is decided before the first leader. */
function versionPage(chainfire: Chainfire, versions: Versions): Page {
  return async () => {
    const { appliedIndex } = await chainfire.status()
    const etcdcluster = appliedIndex === 0 ? 'not_decided' : versions.etcdcluster
    const body = JSON.stringify({ ...versions, etcdcluster })
    return { status: 200, type: 'application/json', body }
  }
}
