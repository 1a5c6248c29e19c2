/**
 * Opens the port for end users, who log in with the application's identity provider. Unlike the client port
 * (`server.ts`), this port serves only the methods of durable actors that end users may call.
 */

import { GrpcServer } from '../rpc/grpc/server.ts'
import { serve } from '../rpc/http.ts'
import type { TlsIdentity } from '../rpc/tls.ts'
import {
  type ActorServer,
  type ActorServerOptions,
  actorService,
  grpcOptionsOf,
  openActorServer,
} from './actor-server.ts'
import type { ProjectAccess } from './durable/project-access.ts'
import { type EndUserOptions, USER_METHODS } from './gate/end-user-gate.ts'
import { usersPortGate } from './gate/users-port-gate.ts'

export interface UsersServerOptions extends Omit<ActorServerOptions, 'reusePort' | 'httpHandler'> {
  readonly endUsers: EndUserOptions
  /** Undefined with `access: open`. */
  readonly projects: ProjectAccess | undefined
}

/** Browsers have no certificate, and that of a node or a principal must not authenticate anything here. */
const withoutClientAuth = (tls: TlsIdentity): TlsIdentity => ({ ...tls, clientAuth: 'none' })

/** Rejects with the error of `listen`, such as EADDRINUSE or EACCES. */
export function openUsersServer(options: UsersServerOptions): Promise<ActorServer> {
  const { actors, endUsers, projects, log } = options
  const tls = options.tls && withoutClientAuth(options.tls)
  const deps = { ...options, tls, reusePort: false, httpHandler: serve({}, log) }
  const gate = usersPortGate(endUsers, actors.catalog)
  const grpcOptions = grpcOptionsOf(deps, { port: 'users', gate })
  const { port, methods } = actorService(options, grpcOptions, projects)
  const server = new GrpcServer(grpcOptions, [
    methods.filter(({ name }) => USER_METHODS.includes(name)),
  ])
  return openActorServer(deps, { server, port, grpcOptions, isOpen: false, gateways: [] })
}
