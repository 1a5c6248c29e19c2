/** The CLI's credentials: TLS files from flags or from a node's config, and etcd's users. */

import { readFileSync } from 'node:fs'
import type { RequestOptions } from 'node:https'
import { checkServerIdentity } from 'node:tls'
import { type Command, Option } from 'commander'
import type { ClientTls } from '../../client/endpoints.ts'
import type { UserCredentials } from '../../client/password-login.ts'
import type { NodeConfig } from '../../node/config/format.ts'
import { readTlsFiles } from '../../node/config/tls-files.ts'
import { NodeError } from '../../node/error.ts'
import { certificatesIn } from '../../rpc/certificate-chain.ts'
import { askPassword } from '../prompt.ts'

export type Credentials = Pick<
  RequestOptions,
  'ca' | 'cert' | 'key' | 'checkServerIdentity' | 'allowPartialTrustChain'
>

/** The OID of the clientAuth extended key usage. */
const CLIENT_AUTH = '1.3.6.1.5.5.7.3.2'

/** The same flags as etcdctl. */
export interface CredentialFlags {
  readonly cacert?: string | undefined
  readonly cert?: string | undefined
  readonly key?: string | undefined
}

export const withCredentialFlags = (command: Command): Command =>
  command
    .addOption(
      new Option('--cacert <file>', 'verify server certificates using this CA bundle').env(
        'PLASMA_CACERT',
      ),
    )
    .addOption(
      new Option('--cert <file>', 'identify the client using this TLS certificate file').env(
        'PLASMA_CERT',
      ),
    )
    .addOption(
      new Option('--key <file>', 'identify the client using this TLS key file').env('PLASMA_KEY'),
    )

/**
 * Returns undefined if no TLS flag is set. In errors, the names of the flags start with `prefix`.
 */
export function credentialsOf(
  { cacert, cert, key }: CredentialFlags,
  prefix = '--',
): ClientTls | undefined {
  if (cacert === undefined && cert === undefined && key === undefined) return undefined
  if ((cert === undefined) !== (key === undefined)) {
    throw new NodeError(`${prefix}cert and ${prefix}key must be used together`)
  }
  return {
    ca: readFlagFile(`${prefix}cacert`, cacert),
    cert: readFlagFile(`${prefix}cert`, cert),
    key: readFlagFile(`${prefix}key`, key),
  }
}

/**
 * Uses the node's own certificate and key, which a user who can read its config can also read. That
 * exact certificate is trusted regardless of the host name.
 */
export function credentialsOfNode({ tls }: NodeConfig): Credentials | undefined {
  if (tls === undefined) return undefined
  const { cert, key, ca } = readTlsFiles(tls).files
  const [leaf] = certificatesIn(cert)
  const own = leaf?.raw
  // A node that requires client certificates would reject a server-only certificate.
  const isForClients = leaf?.keyUsage?.includes(CLIENT_AUTH) ?? true
  return {
    ca: ca === undefined ? [cert] : [cert, ca],
    allowPartialTrustChain: true,
    ...(isForClients && { cert, key }),
    checkServerIdentity: (host, peer) =>
      own?.equals(peer.raw) ? undefined : checkServerIdentity(host, peer),
  }
}

export function readFlagFile(flag: string, file: string | undefined): string | undefined {
  if (file === undefined) return undefined
  try {
    return readFileSync(file, 'utf8')
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? error.code : error
    throw new NodeError(`cannot read ${flag} ${file} (${code})`)
  }
}

/** The same flags as etcdctl. */
export interface UserFlags {
  /** `NAME[:PASSWORD]`, or only the name if `password` is set. */
  readonly user?: string | undefined
  readonly password?: string | undefined
}

/** By user name, so that a command with several connections asks once. */
const typedPasswords = new Map<string, string>()

/**
 * Returns undefined without a user. Asks for a missing password on the terminal, and throws
 * `NodeError` if there is none. `flag` is the option's name in errors.
 */
export async function userOf(
  { user, password }: UserFlags,
  flag = '--user',
): Promise<UserCredentials | undefined> {
  if (!user) return undefined
  if (password) return { name: user, password }
  const colon = user.indexOf(':')
  if (colon >= 0) return { name: user.slice(0, colon), password: user.slice(colon + 1) }
  if (!process.stdin.isTTY) {
    throw new NodeError(`${flag} ${user} has no password; use ${flag} NAME:PASSWORD`)
  }
  const typed = typedPasswords.get(user) ?? (await askPassword(`Password of ${user}: `))
  typedPasswords.set(user, typed)
  return { name: user, password: typed }
}
