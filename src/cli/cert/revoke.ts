/** `plasma cert show`, `plasma cert revoke` and `plasma cert revoked`. */

import { existsSync } from 'node:fs'
import type { Command } from 'commander'
import { NodeError } from '../../node/error.ts'
import { CERTIFICATE_ID, certificateId } from '../../rpc/certificate-chain.ts'
import { withMemberFlags } from '../membership/command.ts'
import { outputOf, printNotice } from '../output.ts'
import { confirm } from '../prompt.ts'
import { type ClusterFlags, type Session, withAdminSession } from '../session.ts'
import { holderOf, isOfNode, readCertificates } from './files.ts'

interface RevokeFlags extends ClusterFlags {
  readonly yes?: boolean
}

export function addRevocationCommands(cert: Command): void {
  cert
    .command('show')
    .description('Show the ID, the holder and the expiry of each certificate in some files')
    .argument('<files...>', 'the certificates')
    .option('--json', 'print JSON, which is the default for a pipe')
    .action(show)
  const online = (name: string, description: string): Command => {
    const command = cert.command(name).description(description)
    withMemberFlags(command)
    return command
  }
  online('revoke', "Make all nodes refuse a client's or a node's certificate, for good")
    .argument('<certificate>', 'its file, or its ID')
    .option('--yes', 'do not ask for confirmation')
    .action(withAdminSession<RevokeFlags>(revoke))
  online('revoked', 'List the revoked certificates').action(withAdminSession(listRevoked))
}

function show(files: readonly string[], flags: { readonly json?: boolean }): void {
  const certificates = files.flatMap((file) =>
    readCertificates(file).map((each) => ({
      file,
      id: certificateId(each),
      holder: holderOf(each),
      until: each.validToDate.toISOString(),
    })),
  )
  outputOf(flags).show(
    { certificates },
    ['file', 'ID', 'holder', 'valid until'],
    certificates.map(Object.values),
  )
}

async function revoke({ client, out }: Session, flags: RevokeFlags, given = ''): Promise<void> {
  const isId = CERTIFICATE_ID.test(given) && !existsSync(given)
  const [certificate] = isId ? [] : readCertificates(given)
  if (certificate?.ca)
    throw new NodeError(
      `${given} is the certificate of a CA, which must be replaced instead; see docs/guides/certificates.md`,
    )
  const [id, holder] = certificate
    ? [certificateId(certificate), holderOf(certificate)]
    : [given, '']
  const named = holder === '' ? id : `${id} of ${holder}`
  if (!flags.yes) await confirm(`Revoke the certificate ${named}? This cannot be undone.`)
  const revoked = await client.certificates.revoke(id, holder)
  out.result(revoked, `revoked ${named}; the nodes close its connections within seconds`)
  if (certificate && isOfNode(certificate))
    printNotice(
      'clients still accept this certificate, and a node may also have had the key of the node CA; if either matters, replace the CA',
    )
}

async function listRevoked({ client, out }: Session): Promise<void> {
  const certificates = await client.certificates.listRevoked()
  out.show(
    { certificates },
    ['ID', 'holder', 'revoked'],
    certificates.map(({ id, holder, revokedMs }) => [
      id,
      holder,
      new Date(Number(revokedMs)).toISOString(),
    ]),
  )
}
