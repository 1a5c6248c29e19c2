/** What the HTTP port of a node with `access: iam` answers, and to whom. */

import { BASE } from '../../src/api/iam/rest/pages.ts'
import { ROUTES } from '../../src/api/iam/rest/routes.ts'

/** Pages for everybody, and why. */
export const PUBLIC_PAGES: Readonly<Record<string, string>> = {
  '/health': 'probes have no tokens; it says no more than that',
  '/livez': 'the same',
  '/livez/serializable_read': 'the same',
  '/readyz': 'the same',
  '/readyz/data_corruption': 'the same',
  '/readyz/serializable_read': 'the same',
  '/readyz/linearizable_read': 'the same',
  '/readyz/non_learner': 'the same',
  '/readyz/disk_space': 'the same',
  '/ready': 'the same',
  '/version': 'clients choose their calls by it',
  '/dashboard': 'files that come with the program; what they show is in /cluster and /metrics',
  '/dashboard/': 'the same',
  '/oauth/jwks': 'public keys',
  '/.well-known/oauth-authorization-server': 'where tokens are to be had',
  '/oauth/token': 'who asks proves himself by the request',
  '/oauth/introspect': 'the same',
  '/oauth/revoke': 'whoever has a token may end it',
}

/** How the node is: for who may `chainfire:server:read`, and who holds the cluster's secret. */
export const FIGURE_PAGES = ['/metrics', '/status', '/cluster']

/** Routes behind the gate; a star of theirs is an id here, and records have nothing in them. */
export const GUARDED_ROUTES = ROUTES.map(({ verb, path, calls, gives }) => ({
  verb,
  calls,
  path: `${BASE}${path.replace('*', 'nobody')}`,
  body: gives === 'record' ? { [recordName(path)]: {} } : {},
}))

export const GUARDED_PAGES = [BASE, ...FIGURE_PAGES]

/** `serviceAccount` of `service-accounts/*`. */
function recordName(path: string): string {
  const [kinds = ''] = path.split('/')
  return kinds.slice(0, -1).replace(/-(.)/g, (_, letter: string) => letter.toUpperCase())
}
