/** `plasma iam issuer`: manages trusted external OpenID Connect issuers. */

import type { Command } from 'commander'
import { NodeError } from '../../node/error.ts'
import { collect } from '../flags.ts'
import { type ClusterFlags, clusterCommand, type Session, withAdminSession } from '../session.ts'

interface PutFlags extends ClusterFlags {
  readonly client: string
  readonly claim: string
  readonly require?: readonly string[]
  readonly origin?: readonly string[]
}

export function addIssuerCommands(iam: Command): void {
  const issuer = iam.command('issuer').description('Manage external OIDC issuers')
  clusterCommand(issuer, 'put <id> <url>', 'Trust an issuer; its users become federated/ID#SUBJECT')
    .option('--client <id>', "this cluster's client id at the issuer", 'plasma')
    .option(
      '--claim <name>',
      'claim that identifies a user; it must be unique and never reassigned',
      'sub',
    )
    .option('--require <claim=value>', 'claim that users must have (repeatable)', collect)
    .option(
      '--origin <origin>',
      'private network origin at which the issuer may be reached (repeatable)',
      collect,
    )
    .action(withAdminSession(put))
  clusterCommand(issuer, 'ls', 'List trusted issuers').alias('list').action(withAdminSession(list))
  clusterCommand(issuer, 'rm <id>', 'Remove a trusted issuer').action(withAdminSession(remove))
}

async function put(
  { client }: Session,
  { client: audience, claim, require = [], origin = [] }: PutFlags,
  id = '',
  issuer = '',
): Promise<void> {
  const required = new Map<string, string[]>()
  for (const pair of require) {
    const equals = pair.indexOf('=')
    if (equals < 1) throw new NodeError(`invalid --require ${pair}; expected claim=value`)
    const name = pair.slice(0, equals)
    required.set(name, [...(required.get(name) ?? []), pair.slice(equals + 1)])
  }
  await client.tokens.putIssuer({
    id,
    issuer,
    audience,
    subjectClaim: claim,
    required: [...required].map(([name, values]) => ({ claim: name, values })),
    origins: origin,
  })
}

async function list({ client, out }: Session): Promise<void> {
  const issuers = await client.tokens.issuers()
  const rows = issuers.map(({ id, issuer, audience }) => [id, issuer, audience])
  out.show(issuers, ['id', 'issuer', 'client'], rows)
}

async function remove({ client }: Session, _: ClusterFlags, id = ''): Promise<void> {
  await client.tokens.deleteIssuer(id)
}
