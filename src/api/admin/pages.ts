/**
 * A node's HTTP endpoints. The HTTP port serves all of them, and client ports serve the public
 * ones.
 */

import type { RequestListener } from 'node:http'
import type { Log } from '../../base/ports.ts'
import {
  type HttpGuard,
  type HttpHandler,
  type HttpRoutes,
  json,
  onlyMethod,
  serve,
} from '../../rpc/http.ts'
import { type Faults, faultsPage } from './faults.ts'
import { type HealthDeps, healthPages } from './health.ts'

export interface PublicPagesDeps extends HealthDeps {
  /** Renders the metrics in the Prometheus text format. Rejects if they are unavailable. */
  readonly metrics: () => Promise<string>
  readonly log: Log
  /** Adds access control to the metrics and reports. Without it they are open to everyone. */
  readonly protect?: ((path: string, page: HttpHandler) => HttpHandler) | undefined
  /** JSON reports by path, such as `/status` and `/cluster`. */
  readonly reports?: Readonly<Record<string, () => Promise<object>>>
  /** Additional pages by path. */
  readonly extraRoutes?: HttpRoutes
}

export interface AdminPagesDeps extends PublicPagesDeps {
  /** Present if the configuration enables fault injection. */
  readonly faults?: Faults
}

/** Serves the health checks, `/version` and `/metrics`. */
export const publicPages = (deps: PublicPagesDeps, guard?: HttpGuard): RequestListener =>
  serve(publicPageTable(deps), deps.log, guard)

/** Returns the public pages and those that only the HTTP port serves. */
export function adminPages(deps: AdminPagesDeps): HttpRoutes {
  const faults: HttpRoutes = deps.faults ? { '/debug/faults/': faultsPage(deps.faults) } : {}
  return { ...publicPageTable(deps), ...faults }
}

function publicPageTable(deps: PublicPagesDeps): HttpRoutes {
  const { protect = unprotected, reports = {} } = deps
  const pages = Object.entries(reports).map(([path, report]) => [
    path,
    protect(path, reportPage(report)),
  ])
  return {
    ...healthPages(deps),
    '/metrics': protect('/metrics', onlyMethod('GET', metricsPage(deps.metrics))),
    ...Object.fromEntries(pages),
    ...deps.extraRoutes,
  }
}

const unprotected = (_path: string, page: HttpHandler): HttpHandler => page

const metricsPage =
  (metrics: () => Promise<string>): HttpHandler =>
  async () => ({
    status: 200,
    type: 'text/plain; version=0.0.4; charset=utf-8',
    body: await metrics(),
  })

const reportPage = (report: () => Promise<object>): HttpHandler =>
  onlyMethod('GET', async () => json(200, await report()))
