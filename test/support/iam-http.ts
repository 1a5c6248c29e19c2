/** An HTTP port with IAM's REST API. */

import { type RestDeps, restGateway } from '../../src/api/iam/services.ts'
import { NOOP_LOG } from '../../src/base/ports.ts'
import { type HttpRoutes, serve } from '../../src/rpc/http.ts'
import { Listener } from '../../src/rpc/listener.ts'

export function listenRest(
  {
    gate,
    services,
    maxRequestBytes = 10_000,
    log = NOOP_LOG,
    slots,
  }: Pick<RestDeps, 'gate' | 'services'> & Partial<RestDeps>,
  pages: HttpRoutes = {},
): Promise<Listener> {
  return Listener.open({
    host: '127.0.0.1',
    port: 0,
    reusePort: false,
    tls: undefined,
    httpHandler: serve(pages, log),
    gateway: restGateway({ gate, services, maxRequestBytes, log, ...(slots && { slots }) }),
    ...(slots && { slots }),
  })
}
