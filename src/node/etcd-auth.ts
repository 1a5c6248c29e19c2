/** Wires up etcd's authentication on one thread, and resets a lost root password. */

import { X509Certificate } from 'node:crypto'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { OPEN_GATE } from '../api/access/gate.ts'
import { PasswordHasher } from '../api/chainfire/auth/hasher.ts'
import { AuthMarker } from '../api/chainfire/auth/marker.ts'
import { createEtcdAuth, type EtcdAuth, NODE_CERTIFICATE_GATE } from '../api/gate/etcd-auth.ts'
import { withLocalProof } from '../api/gate/local-proof-gate.ts'
import type { Log } from '../base/ports.ts'
import { ROOT } from '../core/chainfire/auth/state.ts'
import type { Roster } from '../core/membership/roster.ts'
import { SERVER_CLOCK } from '../rpc/clock.ts'
import { Code, Status } from '../rpc/grpc/status.ts'
import type { Peer } from '../rpc/transport.ts'
import type { ReadyShard } from '../runtime/threads/deps.ts'
import { secureRandomBytes } from '../runtime/threads/system.ts'
import { isLoopback } from './config/addresses.ts'
import { certificatesIn, clientAuthOf } from './config/tls-files.ts'
import { routerTimeoutMs } from './routers.ts'
import type { NodeSpec } from './spec.ts'

/** The forms in which a socket reports a loopback peer. Parsing would cost more than a read. */
const LOOPBACK = /^(?:(?:::ffff:)?127\.|::1$)/
const ROOT_PASSWORD_FILE = 'root-password'
/** The retry interval while the cluster is unavailable. */
const RETRY_MS = 1_000

export function startEtcdAuth(
  spec: NodeSpec,
  shard: number,
  { external, meter, log }: ReadyShard,
  roster: () => Roster | undefined,
): EtcdAuth {
  const { tls } = spec.inviter
  const hasNodeAuthority = tls?.issuerCert !== undefined && clientAuthOf(tls) === 'required'
  const isRemote = isLoopback(spec.clientAddress)
    ? () => false
    : ({ address }: Peer) => !LOOPBACK.test(address)
  const baseGate = withLocalProof(hasNodeAuthority ? NODE_CERTIFICATE_GATE : OPEN_GATE, {
    directory: resolve(spec.data),
    keySeed: spec.keySeed,
    nonce: Buffer.from(secureRandomBytes(16)).toString('hex'),
    isRemote,
  })
  const auth = createEtcdAuth(external, {
    node: spec.tree.node,
    roster,
    timeoutMs: routerTimeoutMs(spec.tree),
    secrets: spec.tokens.secrets,
    marker: new AuthMarker(spec.authMarker),
    hasher: new PasswordHasher(spec.hashLock),
    baseGate,
    namesUser: certificateFilter(spec, log),
    isRemote,
    clock: SERVER_CLOCK,
    randomBytes: secureRandomBytes,
    meter,
  })
  const file = join(spec.data, ROOT_PASSWORD_FILE)
  // One thread per node is enough.
  if (shard <= 1 && existsSync(file)) {
    resetRootPassword(auth, file, log).catch((error: unknown) =>
      log.error(
        { file, error },
        'root password reset failed; the node must be able to read and remove this file',
      ),
    )
  }
  return auth
}

/**
 * Every node, even a removed one, has the key of the node CA, and could certify the name `root`,
 * also through a self-issued intermediate. So another trusted CA must have signed the certificate.
 * That also applies without `tls.issuerCert`, because `tls.ca` may still vouch for a node CA.
 */
function certificateFilter(spec: NodeSpec, log: Log): (leaf: X509Certificate) => boolean {
  const file = spec.inviter.tls?.issuerCert
  try {
    const nodeCa = file === undefined ? undefined : new X509Certificate(readFileSync(file))
    return (leaf) => {
      const trusted = spec.tls?.identity.ca
      const keys = trusted ? certificatesIn(trusted).map(({ publicKey }) => publicKey) : []
      return keys.some((key) => !nodeCa?.publicKey.equals(key) && leaf.verify(key))
    }
  } catch (error) {
    log.warn(
      { file, error },
      'tls.issuerCert is unreadable, so client certificates cannot authenticate etcd users',
    )
    return () => false
  }
}

/** The first line of the file is the new password. Retries until the cluster responds. */
async function resetRootPassword({ passwords, store }: EtcdAuth, file: string, log: Log) {
  const [text = ''] = readFileSync(file, 'utf8').split(/\r?\n/)
  // Removed first, so that no later start can undo a newer password.
  rmSync(file)
  const fail = (reason: string): void => log.error({ file, reason }, 'root password was not reset')
  if (text === '') return fail('the first line is empty')
  const password = await passwords.hash('', text)
  if (password instanceof Status) return fail(password.message)
  for (; ; await pause(RETRY_MS, undefined, { ref: false })) {
    const change = { op: 'reset-password', user: ROOT, password } as const
    const rejection = await store.change(change, () => undefined)
    if (rejection === undefined) return log.warn({ file }, 'root password was reset')
    if (rejection.code === Code.FAILED_PRECONDITION) return fail(rejection.message)
  }
}
