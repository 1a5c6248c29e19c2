/** Reads the certificates and CAs that the subcommands of `plasma cert` work with. */

import { createPrivateKey, type X509Certificate } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { certificatePrincipal } from '../../core/access/certificate.ts'
import { subjectOf } from '../../core/access/subject.ts'
import { canonicalHost } from '../../node/config/addresses.ts'
import { chainIn, dateProblems } from '../../node/config/certificate-problems.ts'
import { readIssuer } from '../../node/config/tls-files.ts'
import { NodeError } from '../../node/error.ts'
import { certificatesIn, firstToExpire, subjectText } from '../../rpc/certificate-chain.ts'
import {
  type CertificateWithKey,
  issueNodeCertificate,
  NODE_AUTHORITY,
} from '../init/certificates.ts'
import { printNotice } from '../output.ts'

export const DEFAULT_DIRECTORY = 'certs'
const DAY_MS = 86_400_000

/** Throws `NodeError`. */
export function readCertificates(file: string): [X509Certificate, ...X509Certificate[]] {
  let text = ''
  try {
    text = readFileSync(file, 'utf8')
    if (!text.includes('PRIVATE KEY')) return certificatesIn(text) as [X509Certificate]
  } catch {
    throw new NodeError(
      `${file} ${text === '' ? 'cannot be read' : 'contains no PEM certificate'}; check the path`,
    )
  }
  throw new NodeError(`${file} contains a private key; name a file that has only certificates`)
}

export const bundleOf = (dir: string): string => join(dir, 'ca.crt')

/** A certificate without hosts, or with a URI, is a client's. */
export const isOfNode = ({ ca, subjectAltName }: X509Certificate): boolean =>
  !ca && subjectAltName !== undefined && !subjectAltName.includes('URI:')

/** Returns the host names and addresses of a node's certificate. */
const hostsOf = ({ subjectAltName = '' }: X509Certificate): string[] =>
  Array.from(subjectAltName.matchAll(/\b(?:DNS|IP Address):([^,]+)/g), ([, host = '']) => host)

/**
 * Names the principal of a client's certificate, or the hosts of a node's. The file's name proves
 * neither.
 */
export function holderOf(certificate: X509Certificate): string {
  const principal = certificatePrincipal(certificate)
  if (principal !== undefined) return subjectOf(principal)
  return isOfNode(certificate) ? hostsOf(certificate).join(', ') : subjectText(certificate)
}

/** Returns the name of the cluster for which Plasma has created a CA. */
export const clusterNameOf = ({ subject }: X509Certificate): string | undefined =>
  /^CN=(\S+) CA$/m.exec(subject)?.[1]

export function nodeAuthorityIn(dir: string): CertificateWithKey {
  const [issuerCert, issuerKey] = ['crt', 'key'].map((end) => join(dir, `${NODE_AUTHORITY}.${end}`))
  const found = readIssuer({ issuerCert, issuerKey })
  if (typeof found !== 'string') return found
  throw new NodeError(`${found}; name a node's directory of certificates with --dir`)
}

/** While a CA is being replaced, `ca.crt` has two certificates. This returns the one of the key. */
export function rootAuthorityIn(dir: string, caKey = join(dir, 'ca.key')): CertificateWithKey {
  const refusal = (problem: string) =>
    new NodeError(
      `${problem}; a client's certificate needs the CA's key that plasma init has saved, so check --dir and --ca-key`,
    )
  const found = readIssuer({ issuerCert: bundleOf(dir), issuerKey: caKey }, (all, key) =>
    all.find((each) => each.checkPrivateKey(createPrivateKey(key))),
  )
  if (typeof found === 'string') throw refusal(found)
  return found
}

/**
 * Returns for how many of `days` a certificate of `issuer` would be accepted, which depends on
 * every CA above it too. Throws `NodeError` if it would be accepted not even now.
 */
export function lifetimeUnder(issuer: CertificateWithKey, dir: string, days: number): number {
  const ca = existsSync(bundleOf(dir)) ? readCertificates(bundleOf(dir)).join('') : undefined
  const chain = chainIn({ cert: issuer.cert, ca })
  const problem = dateProblems(chain, Date.now()).find(({ isInvalid }) => isInvalid)
  if (problem !== undefined)
    throw new NodeError(
      `the CA in ${dir} cannot issue a valid certificate, because ${problem.detail}; ${problem.fix}`,
    )
  const first = firstToExpire(chain)
  const daysLeft = (first.validToDate.getTime() - Date.now()) / DAY_MS
  // A new CA lasts as long as the longest certificate, less the moments since its creation.
  if (daysLeft < days - 1)
    printNotice(
      `the certificate lasts only ${Math.floor(daysLeft)} days, because ${subjectText(first)} then expires; to replace that CA, see docs/guides/certificates.md`,
    )
  return Math.min(days, daysLeft)
}

/**
 * Returns a new key for a node, with a certificate for the hosts of its `old` one, and for `added`.
 */
export function withNewKey(
  old: X509Certificate,
  issuer: CertificateWithKey,
  days: number,
  added: readonly string[] = [],
): Promise<CertificateWithKey> {
  const hosts = hostsOf(old).map((host) => canonicalHost(host) ?? host)
  const node = /^CN=(.+)$/m.exec(old.subject)?.[1] ?? 'localhost'
  return issueNodeCertificate(issuer, node, [...hosts, ...added], days)
}
