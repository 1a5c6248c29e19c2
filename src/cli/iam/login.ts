/** `plasma iam login`, `logout`, `whoami` and `token`. */

import { readFileSync } from 'node:fs'
import type { Command } from 'commander'
import colors from 'picocolors'
import { signAssertion } from '../../client/iam/key-file.ts'
import type { IssueTokenRequest } from '../../client/iam/tokens.ts'
import { NodeError } from '../../node/error.ts'
import { tokenOf } from '../auth/token.ts'
import { Output } from '../output.ts'
import { type ClusterFlags, reportFailures, type Session, withClusterFlags } from '../session.ts'
import { loadLogin, saveLogin } from './login-file.ts'
import { connectAnonymously, readKeyFile, storeTokens } from './renewal.ts'
import { withIamSession } from './run.ts'

interface LoginFlags extends ClusterFlags {
  readonly keyFile?: string
  readonly secretFile?: string
  readonly issuer?: string
  readonly client?: string
  readonly scope?: string
  readonly idTokenFile?: string
  readonly issuerScope: string
  readonly redirectUri: string
  readonly clientSecretFile?: string
}

export function addLoginCommands(iam: Command): void {
  withClusterFlags(
    iam.command('login').description('Log in and save the session for later commands'),
  )
    .option('--key-file <file>', 'key pair file from `plasma iam key create --pair`')
    .option(
      '--secret-file <file>',
      'file with an API key or the bootstrap credential (- for stdin)',
    )
    .option('--issuer <url>', 'log in at this OIDC issuer with a browser')
    .option('--client <id>', "this cluster's client id at the issuer", 'plasma')
    .option('--issuer-scope <scopes>', 'OIDC scopes to request, such as "openid groups"', 'openid')
    .option(
      '--redirect-uri <url>',
      'redirect URI registered at the issuer; a free port is used if it has none',
      'http://127.0.0.1/callback',
    )
    .option(
      '--client-secret-file <file>',
      'file with the client secret, if the issuer requires one',
    )
    .option('--id-token-file <file>', 'file with an existing ID token (- for stdin)')
    .option('--scope <scope>', 'restrict the session, such as "chainfire:kv:read@key/app/*"')
    .action(login)
  withClusterFlags(
    iam.command('logout').description("Log out and revoke the session's tokens"),
  ).action(logout)
  withClusterFlags(iam.command('whoami').description('Show the authenticated principal')).action(
    withIamSession(whoAmI),
  )
  withClusterFlags(
    iam
      .command('token')
      .description('Print an access token for curl or etcdctl (valid for 15 minutes)'),
  ).action(printToken)
}

async function login(flags: LoginFlags): Promise<void> {
  const out = new Output(flags.json === true, false)
  const anonymous = connectAnonymously(flags)
  await reportFailures(flags, async () => {
    const proof = await proofOf(flags)
    const issued = await anonymous.tokens.issue({ proof, scope: flags.scope ?? '' })
    const { expiresMs } = storeTokens(flags.endpoints, issued, flags.keyFile ?? '')
    const renewable = issued.refreshToken !== '' || flags.keyFile !== undefined
    if (out.json) out.line({ expiresMs, renews: renewable })
    else
      console.log(renewable ? 'logged in' : `logged in until ${new Date(expiresMs).toISOString()}`)
  })
  anonymous.close()
}

async function proofOf(flags: LoginFlags): Promise<IssueTokenRequest['proof']> {
  const { keyFile, secretFile, idTokenFile, issuer, client = '', clientSecretFile } = flags
  if (keyFile !== undefined) {
    return { $case: 'assertion', value: await signAssertion(readKeyFile(keyFile)) }
  }
  if (secretFile !== undefined) return { $case: 'secret', value: readSecret(secretFile) }
  if (idTokenFile !== undefined) return { $case: 'outsideToken', value: readSecret(idTokenFile) }
  if (issuer !== undefined) {
    const { loginWithBrowser } = await import('./oidc-login.ts')
    const show = (link: string) =>
      console.error(`open this URL in a browser:\n${colors.cyan(link)}`)
    const secret = clientSecretFile === undefined ? undefined : readSecret(clientSecretFile)
    const request = {
      issuer,
      client,
      secret,
      scope: flags.issuerScope,
      redirectUri: flags.redirectUri,
    }
    return { $case: 'outsideToken', value: await loginWithBrowser(request, show) }
  }
  throw new NodeError('specify one of --key-file, --secret-file, --id-token-file and --issuer')
}

function readSecret(file: string): string {
  try {
    return readFileSync(file === '-' ? 0 : file, 'utf8').trim()
  } catch (error) {
    throw new NodeError(`cannot read ${file} (${error instanceof Error ? error.message : error})`)
  }
}

async function logout(flags: ClusterFlags): Promise<void> {
  const login = loadLogin(flags.endpoints)
  if (login === undefined) return
  const anonymous = connectAnonymously(flags)
  await reportFailures(flags, async () => {
    await anonymous.tokens.revoke(login.refreshToken || login.accessToken)
    saveLogin(flags.endpoints, undefined)
  })
  anonymous.close()
}

async function whoAmI({ client, out }: Session): Promise<void> {
  const identity = await client.tokens.whoAmI()
  const { principal, method, scope, expiresMs } = identity
  if (out.json) {
    out.line(identity)
    return
  }
  const until = expiresMs === 0n ? '' : `, until ${new Date(Number(expiresMs)).toISOString()}`
  console.log(`${principal || 'anonymous'} by ${method}${until}${scope && `, within ${scope}`}`)
}

async function printToken(flags: ClusterFlags): Promise<void> {
  await reportFailures(flags, async () => {
    const token = await tokenOf(flags)
    if (token === undefined) throw new NodeError('not logged in; run `plasma iam login`')
    console.log(token)
  })
}
