/** Wires up etcd's authentication on one thread, and resets a lost root password. */

import { X509Certificate } from 'node:crypto'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { Gate } from '../../api/access/gate.ts'
import type { Rules } from '../../api/access/rule.ts'
import { createEtcdAuth, type EtcdAuth } from '../../api/chainfire/auth/components.ts'
import { PasswordHasher } from '../../api/chainfire/auth/hasher.ts'
import { AuthMarker } from '../../api/chainfire/auth/marker.ts'
import type { Log } from '../../base/ports.ts'
import { ROOT } from '../../core/chainfire/auth/state.ts'
import { remoteCheck } from '../../node/client-server.ts'
import type { ServingThread } from '../../node/node-service.ts'
import type { NodeSpec } from '../../node/spec.ts'
import { certificatesIn } from '../../rpc/certificate-chain.ts'
import { Code, Status } from '../../rpc/grpc/status.ts'
import { secureRandomBytes } from '../../runtime/threads/system.ts'

const ROOT_PASSWORD_FILE = 'root-password'
/** The retry interval while the cluster is unavailable. */
const RETRY_MS = 1_000

/** The state that all threads of a node share. */
export interface SharedAuthState {
  /** Lets the threads hash one password at a time. */
  readonly hashLock: BigInt64Array
  /** The memory of the node's `AuthMarker`. */
  readonly authMarker: SharedArrayBuffer
}

export function startEtcdAuth(
  thread: ServingThread,
  shared: SharedAuthState,
  rules: Rules,
  baseGate: Gate,
): EtcdAuth {
  const { spec, shard, external, log } = thread
  const auth = createEtcdAuth(external, {
    ...thread,
    secrets: spec.secrets,
    marker: new AuthMarker(shared.authMarker),
    hasher: new PasswordHasher(shared.hashLock),
    rules,
    baseGate,
    namesUser: certificateFilter(spec, log),
    isRemote: remoteCheck(spec),
    randomBytes: secureRandomBytes,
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
