/** Wires up and opens the client port of one thread. */

import { randomBytes } from 'node:crypto'
import { resolve } from 'node:path'
import { type Gate, OPEN_GATE } from '../api/access/gate.ts'
import { withLocalProof } from '../api/access/local-proof-gate.ts'
import { publicPages } from '../api/admin/pages.ts'
import type { NodeActivity } from '../api/backup/activity.ts'
import { NODE_CERTIFICATE_GATE } from '../api/membership/certificate-gate.ts'
import type { MembershipDeps } from '../api/membership/deps.ts'
import { InviteStore } from '../api/membership/invite-store.ts'
import { type OpenPort, openPort } from '../api/port.ts'
import { assembleClientPort } from '../api/server.ts'
import { type ServiceHandlers, storesOf } from '../api/service.ts'
import { redactStatus } from '../formats/bug-report.ts'
import { Http2Transport } from '../rpc/h2/transport.ts'
import type { MemoryBudget } from '../rpc/memory-budget.ts'
import type { Peer } from '../rpc/transport.ts'
import type { ReadyShard } from '../runtime/threads/deps.ts'
import { backupDeps } from './backup/wiring.ts'
import type { ClientUrls } from './cluster/client-urls.ts'
import type { RosterAccess } from './cluster/roster-channel.ts'
import { isLoopback } from './config/addresses.ts'
import { clientAuthOf } from './config/tls-files.ts'
import { ticketContacts } from './join/contacts.ts'
import type { NodeService } from './node-service.ts'
import { commonPages, pageGuard } from './pages.ts'
import { type Serving, startServing } from './serving.ts'
import type { NodeSpec } from './spec.ts'
import { metricsRequester } from './telemetry/metrics-channel.ts'

/** The shard request that delivers the members' client URLs. */
export const MEMBERS = 'members'

/** A port that one thread serves. */
export interface NodePort extends OpenPort {
  readonly serving: Serving
}

export async function startClientServer(
  services: readonly NodeService[],
  spec: NodeSpec,
  ready: ReadyShard,
  thread: RosterAccess & { readonly activity: NodeActivity; readonly memory: MemoryBudget },
): Promise<NodePort> {
  const { log, meter, external, platform } = ready
  const options = { ...thread, spec, port: 'client', shard: platform.shard, external, log, meter }
  const serving = await startServing(services, options, (handlers) => openGate(spec, handlers))
  const { gate, handlers } = serving
  const { records, clock } = serving.thread
  const pages = commonPages(services, serving, metricsRequester(spec))
  const reports = Object.assign({}, pages.reports, ...handlers.map((each) => each.reports))
  const audit = gate.authorizer && records
  const limits = spec.clientLimits
  let urls: ClientUrls = spec.clientUrls
  ready.serve(MEMBERS, (data) => {
    urls = data as ClientUrls
  })
  const describeCluster = async () => {
    const [members, health] = await Promise.all([reports['/cluster'](), reports['/tolerance']()])
    return redactStatus({ ...members, tolerance: health, roster: thread.roster() })
  }
  const isAuthority = (id: string): boolean => port.isAuthority(id)
  const assembled = assembleClientPort(
    {
      ...{ gate, limits, clock, meter, log },
      membership: { ...membershipDeps(serving, () => urls, audit), describeCluster, isAuthority },
      backup: { ...backupDeps(serving, thread.activity), audit, log },
      hasSpace: async () => (await pages.space.run()) === undefined,
    },
    handlers,
  )
  const listening = {
    host: spec.clientAddress,
    port: spec.client.port,
    reusePort: spec.tree.workers > 1,
    tls: spec.tls?.identity,
    Transport: Http2Transport,
    limits,
    memory: thread.memory,
    httpHandler: publicPages({ ...pages, reports }, pageGuard(spec)),
  }
  const port = await openPort(listening, assembled)
  return closingWith(port, serving)
}

/** Returns the port, whose `close` then also closes the services. */
export const closingWith = (port: OpenPort, serving: Serving): NodePort => ({
  ...port,
  serving,
  async close() {
    await port.close()
    await serving.close()
  },
})

/** The forms in which a socket reports a loopback peer. Parsing would cost more than a read. */
const LOOPBACK = /^(?:(?:::ffff:)?127\.|::1$)/

/** Returns a function that tells whether a caller of the client port may be on another machine. */
export const remoteCheck = ({ clientAddress }: NodeSpec): ((peer: Peer) => boolean) =>
  isLoopback(clientAddress) ? () => false : ({ address }) => !LOOPBACK.test(address)

/**
 * Returns the gate for `access: open`, which protects only the calls that would let a stranger take
 * over the cluster.
 */
function openGate(spec: NodeSpec, handlers: readonly ServiceHandlers[]): Gate {
  const { tls } = spec.inviter
  const hasNodeAuthority = tls?.issuerCert !== undefined && clientAuthOf(tls) === 'required'
  const deciders = handlers.filter((each) => each.leadsToCode !== undefined)
  return withLocalProof(hasNodeAuthority ? NODE_CERTIFICATE_GATE : OPEN_GATE, {
    directory: resolve(spec.data),
    keySeed: spec.keySeed,
    nonce: randomBytes(16).toString('hex'),
    isRemote: remoteCheck(spec),
    leadsToCode: (method) => deciders.some((each) => each.leadsToCode?.(method)),
  })
}

export function membershipDeps(
  { thread, handlers }: Serving,
  clientUrls: () => ClientUrls,
  audit: MembershipDeps['audit'],
): MembershipDeps {
  const { spec, node, external, timeoutMs, roster, records } = thread
  const { limits } = spec.tree
  return {
    ...{ node, external, timeoutMs, roster, records, audit, randomBytes },
    mainGroup: spec.groups[0].id,
    stores: storesOf(handlers),
    invites: new InviteStore(records),
    autoCompaction: () => limits.keepMs > 0 || limits.keepRevisions > 0,
    clientUrlOf: (name) => (Object.hasOwn(clientUrls(), name) && clientUrls()[name]) || undefined,
    wallMs: Date.now,
    ticketContacts: (current, given) => ticketContacts(spec.inviter, current, given),
  }
}
