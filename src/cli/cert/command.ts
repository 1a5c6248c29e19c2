/**
 * `plasma cert`: issues and renews certificates with the CAs that `plasma init --tls` has made. The
 * node CA signs those of nodes, and every node has its key. A client's certificate names an IAM
 * principal, so only the root CA can sign it. `revoke.ts` and `replace-ca.ts` have the other
 * subcommands.
 */

import type { X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import type { Command } from 'commander'
import { NAME_PATTERN } from '../../base/ids.ts'
import { isWildcard } from '../../base/ip.ts'
import { parseSubject } from '../../core/access/subject.ts'
import { canonicalHost, withoutZone } from '../../node/config/addresses.ts'
import { NodeError } from '../../node/error.ts'
import { certificateId, certificatesIn } from '../../rpc/certificate-chain.ts'
import { collect, parseCount } from '../flags.ts'
import {
  AUTHORITY_DAYS,
  Authority,
  CERTIFICATE_DAYS,
  type CertificateWithKey,
  issueNodeCertificate,
  type NewFile,
  NODE_AUTHORITY,
  pairFiles,
} from '../init/certificates.ts'
import { replaceFile, writeNewFiles } from '../init/write-files.ts'
import {
  bundleOf,
  clusterNameOf,
  DEFAULT_DIRECTORY,
  holderOf,
  isOfNode,
  lifetimeUnder,
  nodeAuthorityIn,
  readCertificates,
  rootAuthorityIn,
  withNewKey,
} from './files.ts'
import { addCaCommands } from './replace-ca.ts'
import { addRevocationCommands } from './revoke.ts'

interface Flags {
  readonly dir?: string
  readonly days: number
  readonly out?: string
  readonly caKey?: string
  readonly host?: readonly string[]
  readonly trustDomain?: string
  readonly newKey?: boolean
}

export function defineCommand(cert: Command): void {
  const add = (name: string, description: string, byDefault = DEFAULT_DIRECTORY) =>
    cert
      .command(name)
      .description(description)
      .option(
        '--dir <directory>',
        `the directory with ca.crt and node_ca.crt (default: ${byDefault})`,
      )
      .option(
        '--days <count>',
        'for how long the certificate is valid',
        (text) => parseCount('--days', text, AUTHORITY_DAYS),
        CERTIFICATE_DAYS,
      )
  const out = ['--out <directory>', 'where to write the files (default: --dir)'] as const
  const caKey = [
    '--ca-key <file>',
    "the CA's key, for a client's certificate (default: ca.key in --dir)",
  ] as const
  add('node', "Issue a node's certificate")
    .argument('<name>', 'name of the node')
    .argument('[hosts...]', 'the host names and addresses by which clients reach it')
    .option(...out)
    .action(issueForNode)
  add('client', "Issue a client's certificate")
    .argument('<principal>', 'whom it identifies, such as user/ada or service-account/ci')
    .option('--trust-domain <name>', "the nodes' iam.trustDomain (default: the cluster's name)")
    .option(...caKey)
    .option(...out)
    .action(issueForClient)
  add(
    'renew',
    'Renew certificates of nodes or clients in place',
    'the directory of each certificate',
  )
    .argument('<files...>', 'the certificates')
    .option('--host <host>', "a host to add to a node's certificate (repeatable)", collect)
    .option('--new-key', "replace a node's key too, which gives its certificate a new ID")
    .option(...caKey)
    .action(renew)
  addRevocationCommands(cert)
  addCaCommands(cert)
}

async function issueForNode(name: string, hosts: readonly string[], flags: Flags): Promise<void> {
  const { dir = DEFAULT_DIRECTORY, out = dir } = flags
  if (!NAME_PATTERN.test(name) || name === 'ca')
    throw new NodeError(
      `${name} cannot name a node's files; use lower-case letters, digits and dashes, like n4`,
    )
  const issuer = nodeAuthorityIn(dir)
  const days = lifetimeUnder(issuer, dir, flags.days)
  const issued = await issueNodeCertificate(issuer, name, hosts.map(parseHost), days)
  const shared =
    resolve(out) === resolve(dir)
      ? []
      : [rootCopy(dir, out), ...pairFiles(out, NODE_AUTHORITY, issuer)]
  write(issued, pairFiles(out, name, issued), shared)
}

async function issueForClient(principal: string, flags: Flags): Promise<void> {
  const { dir = DEFAULT_DIRECTORY, out = dir } = flags
  const name = parseSubject(principal)?.id
  if (name === undefined || name === 'ca' || !/^\w[\w.-]*$/.test(name))
    throw new NodeError(
      `${principal} is not a principal that a certificate can name; write user/NAME or service-account/NAME`,
    )
  const root = rootAuthorityIn(dir, flags.caKey)
  const domain = flags.trustDomain ?? certificatesIn(root.cert).map(clusterNameOf)[0]
  if (!/^[a-z0-9._-]+$/.test(domain ?? ''))
    throw new NodeError('name a trust domain such as example.org with --trust-domain')
  const authority = await Authority.load(root)
  const issued = await authority.issue({
    name,
    hosts: [],
    uri: `spiffe://${domain}/${principal}`,
    days: lifetimeUnder(root, dir, flags.days),
  })
  // The CA's directory may be a node's, whose user must not get the client's key.
  const staysWithCreator = resolve(out) === resolve(dir)
  const own = pairFiles(out, name, issued).map((file) => ({ ...file, staysWithCreator }))
  write(issued, own, [rootCopy(dir, out)])
}

/**
 * Signs all certificates before it replaces the first, so that a mistake in the list changes
 * nothing.
 */
async function renew(files: readonly string[], flags: Flags): Promise<void> {
  const renewed = await Promise.all(
    files.map(async (file) => ({ file, ...(await renewedPair(file, flags)) })),
  )
  for (const { file, cert, key } of renewed) {
    if (key !== undefined) replaceFile(file.replace(/(\.crt)?$/, '.key'), key)
    replaceFile(file, cert)
    const [certificate] = certificatesIn(cert) as [X509Certificate]
    console.log(
      `renewed ${file} for ${holderOf(certificate)} until ${certificate.validToDate.toISOString()}`,
    )
  }
}

/**
 * Whether the CA that would sign the new certificate has issued the old one. `plasma init` has the
 * root CA sign the first certificates of nodes, so for a node, the root that has issued the node CA
 * counts too. No other certificate in `ca.crt` counts, because the folder may come from the
 * certificate's holder.
 */
function wasIssuedBy(
  old: X509Certificate,
  issuer: CertificateWithKey,
  roots: readonly X509Certificate[],
): boolean {
  const [signer] = certificatesIn(issuer.cert) as [X509Certificate]
  const parents = roots.filter(({ publicKey }) => signer.verify(publicKey))
  return [signer, ...parents].some(({ publicKey }) => old.verify(publicKey))
}

async function renewedPair(file: string, flags: Flags): Promise<{ cert: string; key?: string }> {
  const { dir = dirname(file), host: hosts = [] } = flags
  const [old] = readCertificates(file)
  if (old.ca)
    throw new NodeError(`${file} is the certificate of a CA; name those of nodes or clients`)
  const isClient = !isOfNode(old)
  if (isClient && hosts.length > 0)
    throw new NodeError(`${file} is a client's certificate, which has no hosts; leave out --host`)
  if (isClient && flags.newKey)
    throw new NodeError(`${file} is a client's certificate; for a new key, run plasma cert client`)
  const issuer = isClient ? rootAuthorityIn(dir, flags.caKey) : nodeAuthorityIn(dir)
  // Otherwise a certificate that someone has made up, or that the node CA has signed for a
  // principal, would become valid.
  if (!wasIssuedBy(old, issuer, isClient ? [] : readCertificates(bundleOf(dir))))
    throw new NodeError(
      `${file} was not issued by the CA in ${dir}; name its CA's directory with --dir, or issue a new certificate`,
    )
  const [days, added] = [lifetimeUnder(issuer, dir, flags.days), hosts.map(parseHost)]
  if (flags.newKey) return withNewKey(old, issuer, days, added)
  const text = await (await Authority.load(issuer)).renew(old.toString(), days, added)
  return { cert: isClient ? text : text + issuer.cert }
}

/** Throws `NodeError` if `out` has an older `ca.crt`, which its holder would go on using. */
function rootCopy(dir: string, out: string): NewFile {
  const [path, wanted] = [bundleOf(out), readCertificates(bundleOf(dir))]
  const present = (existsSync(path) ? readCertificates(path) : wanted).map(certificateId)
  if (wanted.some((each) => !present.includes(certificateId(each))))
    throw new NodeError(
      `${path} lacks a CA of ${bundleOf(dir)}; remove it, or choose another --out`,
    )
  return { path, text: wanted.join(''), secret: false }
}

/** The `shared` files are those that the holder needs too, and may have already. */
function write(
  issued: CertificateWithKey,
  own: readonly NewFile[],
  shared: readonly NewFile[],
): void {
  const missing = shared.filter(({ path }) => !existsSync(path))
  for (const path of writeNewFiles([...own, ...missing])) console.log(`wrote ${path}`)
  const [id] = certificatesIn(issued.cert).map(certificateId)
  console.log(`the certificate has the ID ${id}, with which you can revoke it`)
}

function parseHost(text: string): string {
  const host = canonicalHost(text)
  if (host === undefined || isWildcard(host))
    throw new NodeError(`${text} is not a host name or an address that clients can dial`)
  return withoutZone(host)
}
