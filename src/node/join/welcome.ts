/** The member's side of a redemption: admits the joiner, and tells it what it needs to run. */

import type { InviteStore } from '../../api/membership/invite-store.ts'
import { type RedemptionDeps, redeem } from '../../api/membership/redemption.ts'
import { changeRoster, readRoster } from '../../api/membership/roster-client.ts'
import { inviteHash } from '../../api/membership/ticket.ts'
import { must } from '../../base/assert.ts'
import { createSigner } from '../../base/crypto.ts'
import { inviteId, type Refusal, rejected } from '../../core/membership/invites.ts'
import { type Program, programMismatch } from '../../core/membership/program.ts'
import type { JoinReply, ProvedApplication, Welcome } from '../../net/join-messages.ts'
import type { Lane } from '../../net/swarm/lane.ts'
import { RedemptionServer } from '../../net/swarm/redemption.ts'
import type { ExternalCaller } from '../../runtime/index.ts'
import { storeBytesIn } from '../../storage/level/directory-size.ts'
import type { NodeMembership } from '../cluster/membership.ts'
import { isLoopback } from '../config/addresses.ts'
import { chainIn, dateProblems } from '../config/certificate-problems.ts'
import type { NodeConfig } from '../config/format.ts'
import type { TlsConfig } from '../config/schema.ts'
import { readIssuer } from '../config/tls-files.ts'
import { routerTimeoutMs } from '../routers.ts'
import type { NodeSpec } from '../spec.ts'
import type { NodeThread } from '../thread.ts'
import { sharedBackup } from './shared-backup.ts'
import { sharedConfig, sharingWarnings } from './shared-config.ts'

export interface WelcomeDeps {
  readonly membership: NodeMembership
  readonly invites: InviteStore
  readonly external: ExternalCaller
  readonly spec: NodeSpec
  readonly thread: NodeThread
  readonly program: Program | undefined
}

/** Refusals that are remembered, so that each is logged once. */
const MAX_LOGGED = 1_024

/** Returns the handler of joiners' connections. */
export function serveJoiners(deps: WelcomeDeps): (lane: Lane) => void {
  const { membership, invites, external, spec, thread } = deps
  const caller = { node: spec.tree.node, external, timeoutMs: routerTimeoutMs(spec.tree) }
  const redemption: RedemptionDeps = {
    invites,
    clusterId: () => membership.roster?.clusterId,
    readRoster: () => readRoster(caller),
    changeRoster: (change) => changeRoster(caller, change),
    nowMs: Date.now,
  }
  const signer = createSigner(Buffer.from(membership.directory.keySeed, 'hex'))
  const logged = new Set<string>()
  const server = new RedemptionServer(
    signer,
    (application) => reply(deps, redemption, application, logged),
    () => membership.confirmedRoster?.clusterVersion ?? membership.diskVersion,
  )
  return (lane) => {
    server
      .accept(lane)
      .catch((error: unknown) =>
        thread.log.error({ error }, 'cannot redeem the ticket of a joining node'),
      )
  }
}

async function reply(
  deps: WelcomeDeps,
  redemption: RedemptionDeps,
  application: ProvedApplication,
  logged: Set<string>,
): Promise<JoinReply> {
  const { membership, spec, thread } = deps
  const { log } = thread
  const { config } = membership
  const { key, source, hasCertificate } = application
  const hash = inviteHash(application.ticketKey)
  const fields = { invite: inviteId({ hash }), source }
  // Read only for a valid ticket.
  const issuer = () => config.tls && validIssuer(config.tls, spec.tls?.identity.ca)
  const obstacle = () => clusterObstacle(deps, application) ?? tlsObstacle(issuer(), hasCertificate)
  const result = await redeem(redemption, { ...application, hash, obstacle })
  if ('code' in result) {
    // Anybody can cause the other refusals, or repeat these, and must not be able to fill the log.
    const isOfRealTicket = !['foreign', 'unknown', 'unavailable'].includes(result.code)
    const event = `${hash} ${result.code}`
    if (isOfRealTicket && !logged.has(event)) {
      if (logged.size >= MAX_LOGGED) logged.clear()
      logged.add(event)
      log.warn({ ...fields, reason: result.message }, 'ticket refused')
    }
    return { type: 'refusal', ...result }
  }
  const { roster, warnings } = result
  const joiner = roster.members.find((member) => member.key === key)
  log.info({ ...fields, peer: joiner?.name }, 'ticket redeemed')
  const cluster = must(membership.directory.identity.cluster, 'a member has a cluster')
  const found = issuer()
  const backup = sharedBackup(config, joiner?.role === 'voter')
  const welcome: Welcome = {
    cluster: { name: cluster.name, members: cluster.members, settings: cluster.settings, roster },
    config: [...sharedConfig(config), ...backup.settings],
    exposed: exposedPorts(config),
    tls:
      found === undefined
        ? undefined
        : { ca: spec.tls?.identity.ca, issuer: typeof found === 'string' ? undefined : found },
    dataBytes: await storeBytesIn(spec.storeDirectory),
    warnings: [
      ...warnings,
      ...sharingWarnings(config),
      ...(backup.warning ? [backup.warning] : []),
    ],
  }
  return { type: 'welcome', welcome }
}

/** Refuses a node that was meant for another cluster, and has got this ticket by mistake. */
function clusterObstacle(
  { program, spec }: WelcomeDeps,
  { clusterName = spec.cluster, ...joiner }: ProvedApplication,
): Refusal | undefined {
  const mismatch = programMismatch(program, joiner.program)
  if (mismatch !== undefined) return rejected(mismatch)
  if (clusterName === spec.cluster) return undefined
  return rejected(`cluster.name is ${clusterName}, but the ticket is for ${spec.cluster}`)
}

/** Like `readIssuer`, but a CA whose certificates no client would accept is none to use either. */
function validIssuer(tls: TlsConfig, ca: string | undefined): ReturnType<typeof readIssuer> {
  const issuer = readIssuer(tls)
  if (typeof issuer === 'string') return issuer
  const problems = dateProblems(chainIn({ cert: issuer.cert, ca }), Date.now())
  return problems.find(({ isInvalid }) => isInvalid)?.detail ?? issuer
}

function tlsObstacle(
  issuer: object | string | undefined,
  hasCertificate: boolean,
): Refusal | undefined {
  if (typeof issuer !== 'string' || hasCertificate) return undefined
  return rejected(
    `the cluster uses TLS, but cannot issue a certificate for this node (${issuer}); ` +
      'get one from your CA, and run the command again with --cert FILE --key FILE',
  )
}

const exposedPorts = ({ client, http }: NodeConfig): Welcome['exposed'] => ({
  client: !isLoopback(client.host),
  http: !isLoopback(http.host),
})
