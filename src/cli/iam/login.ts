/** `plasma iam login`, `logout`, `whoami` and `token`. */

import { readFileSync } from 'node:fs'
import type { Command } from 'commander'
import colors from 'picocolors'
import { assertionBy } from '../../client/key-file.ts'
import type { IssueTokenRequest } from '../../client/tokens.ts'
import { NodeRefused } from '../../node/refused.ts'
import { Output } from '../flare/output.ts'
import { tokenOf } from '../who.ts'
import {
  asSomebody,
  type ClusterFlags,
  explaining,
  type IamSession,
  withClusterFlags,
} from './cluster.ts'
import { keepLogin, loginAt } from './login-file.ts'
import { keep, readKeyFile, strangerTo } from './renewal.ts'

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
    asSomebody(whoAmI),
  )
  withClusterFlags(
    iam
      .command('token')
      .description('Print an access token for curl or etcdctl (valid for 15 minutes)'),
  ).action(printToken)
}

async function login(flags: LoginFlags): Promise<void> {
  const out = new Output(flags.json === true, false)
  const stranger = strangerTo(flags)
  await explaining(out, async () => {
    const proof = await proofOf(flags)
    const issued = await stranger.tokens.issue({ proof, scope: flags.scope ?? '' })
    const { expiresMs } = keep(flags.endpoints, issued, flags.keyFile ?? '')
    const goesOn = issued.refreshToken !== '' || flags.keyFile !== undefined
    if (out.json) out.line({ expiresMs, renews: goesOn })
    else console.log(goesOn ? 'logged in' : `logged in until ${new Date(expiresMs).toISOString()}`)
  })
  stranger.close()
}

async function proofOf(flags: LoginFlags): Promise<IssueTokenRequest['proof']> {
  const { keyFile, secretFile, idTokenFile, issuer, client = '', clientSecretFile } = flags
  if (keyFile !== undefined) {
    return { $case: 'assertion', value: await assertionBy(readKeyFile(keyFile)) }
  }
  if (secretFile !== undefined) return { $case: 'secret', value: secretIn(secretFile) }
  if (idTokenFile !== undefined) return { $case: 'outsideToken', value: secretIn(idTokenFile) }
  if (issuer !== undefined) {
    const { idTokenOf } = await import('./outside-login.ts')
    const show = (link: string) =>
      console.error(`open this URL in a browser:\n${colors.cyan(link)}`)
    const secret = clientSecretFile === undefined ? undefined : secretIn(clientSecretFile)
    const request = {
      issuer,
      client,
      secret,
      scope: flags.issuerScope,
      redirectUri: flags.redirectUri,
    }
    return { $case: 'outsideToken', value: await idTokenOf(request, show) }
  }
  throw new NodeRefused('specify one of --key-file, --secret-file, --id-token-file and --issuer')
}

function secretIn(file: string): string {
  try {
    return readFileSync(file === '-' ? 0 : file, 'utf8').trim()
  } catch (error) {
    throw new NodeRefused(`cannot read ${file} (${error instanceof Error ? error.message : error})`)
  }
}

async function logout(flags: ClusterFlags): Promise<void> {
  const login = loginAt(flags.endpoints)
  if (login === undefined) return
  const stranger = strangerTo(flags)
  await explaining(new Output(flags.json === true, false), async () => {
    await stranger.tokens.revoke(login.refreshToken || login.accessToken)
    keepLogin(flags.endpoints, undefined)
  })
  stranger.close()
}

async function whoAmI({ client, out }: IamSession): Promise<void> {
  const who = await client.tokens.whoAmI()
  const { principal, method, scope, expiresMs } = who
  if (out.json) {
    out.line(who)
    return
  }
  const until = expiresMs === 0n ? '' : `, until ${new Date(Number(expiresMs)).toISOString()}`
  console.log(`${principal || 'anonymous'} by ${method}${until}${scope && `, within ${scope}`}`)
}

async function printToken(flags: ClusterFlags): Promise<void> {
  await explaining(new Output(flags.json === true, false), async () => {
    const token = await tokenOf(flags)
    if (token === undefined) throw new NodeRefused('not logged in; run `plasma iam login`')
    console.log(token)
  })
}
