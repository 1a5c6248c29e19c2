/**
 * Finds what would make clients reject a node's certificate, now or soon. The node, `plasma doctor`
 * and `plasma config check` all report this. A client checks every certificate from the node's own
 * up to the CA, so these functions do too.
 */

import { X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { rootCertificates } from 'node:tls'
import {
  anchorOf,
  certificateId,
  certificatesIn,
  chainOf,
  firstToExpire,
  hasSigned,
  isRoot,
  subjectText,
} from '../../rpc/certificate-chain.ts'
import { advertisedAddress, isLoopback, parseAdvertised } from './addresses.ts'
import type { NodeConfig } from './format.ts'
import type { TlsConfig } from './schema.ts'
import { readIssuer, readTlsFiles, type TlsFiles } from './tls-files.ts'

export interface CertificateProblem {
  /** The same for all problems of a kind, so that it can be the message of a log line. */
  readonly message: string
  readonly detail: string
  readonly fix: string
  /** Every client rejects the certificate now. */
  readonly isInvalid?: true
}

type Files = Pick<TlsFiles, 'cert' | 'ca'>

export interface CertificateFacts extends Files {
  /** The hosts that the certificate should cover. */
  readonly hosts: readonly string[]
  /** The certificate of the node CA, in PEM. */
  readonly nodeCa?: string | undefined
  /** What `cert` was before a reload. It may have an intermediate that `cert` has lost. */
  readonly previous?: string | undefined
}

const EXPIRY_WARNING_MS = 30 * 86_400_000
const REPLACE_CA = 'replace that CA; see docs/guides/certificates.md'
export const UNKNOWN_CA = 'certificate does not lead to a known CA'

/**
 * Returns the hosts at which other machines are told to reach the node with TLS. `addresses`
 * returns those of the node's machine.
 */
export function advertisedHosts(
  { client, http, links }: NodeConfig,
  addresses?: () => readonly string[],
): string[] {
  const hosts = (http.tls ? [client, http] : [client]).flatMap(
    // The config's port may be 0, which is no valid part of an address.
    (listener) =>
      parseAdvertised(advertisedAddress({ ...listener, port: 1 }, links.host, addresses))?.host ??
      [],
  )
  return [...new Set(hosts)].filter((host) => !isLoopback(host))
}

const trustedIn = ({ ca }: Files): X509Certificate[] => (ca === undefined ? [] : certificatesIn(ca))

/** Returns the first certificate of `cert`, its intermediates, and its CA if that is in `ca`. */
export function chainIn(files: Files): X509Certificate[] {
  const [own, ...intermediates] = certificatesIn(files.cert) as [X509Certificate]
  return chainOf(own, [...intermediates, ...trustedIn(files)])
}

/** Returns the certificate of a config's node CA, if it has a usable one. */
export function nodeCaOf(tls: TlsConfig): string | undefined {
  const issuer = readIssuer(tls)
  return typeof issuer === 'string' ? undefined : issuer.cert
}

/** Returns the problems of a config's files, which must be readable. */
export const problemsOfTls = (tls: TlsConfig, hosts: readonly string[]): CertificateProblem[] =>
  certificateProblems({ ...readTlsFiles(tls).files, hosts, nodeCa: nodeCaOf(tls) }, Date.now())

/** Returns the problems with the worst first. */
export function certificateProblems(facts: CertificateFacts, nowMs: number): CertificateProblem[] {
  const chain = chainIn(facts)
  return [
    ...dateProblems(chain, nowMs),
    ...chainProblems(chain, facts),
    ...hostProblems(chain[0] as X509Certificate, facts.hosts),
    ...problemsOfOtherCas(chain, facts, nowMs),
  ].sort((a, b) => Number(b.isInvalid ?? false) - Number(a.isInvalid ?? false))
}

export function* dateProblems(
  chain: readonly X509Certificate[],
  nowMs: number,
): Generator<CertificateProblem> {
  const first = firstToExpire(chain)
  const leftMs = first.validToDate.getTime() - nowMs
  // Renewing the node's own certificate would not help if its CA ends too.
  const isOfCa = chain.some(
    ({ ca, validToDate }) => ca && validToDate.getTime() - nowMs <= EXPIRY_WARNING_MS,
  )
  if (leftMs <= EXPIRY_WARNING_MS)
    yield {
      message:
        leftMs > 0 ? 'certificate expires soon' : 'certificate has expired; clients will reject it',
      detail: `${subjectText(first)} is valid until ${first.validToDate.toISOString()}`,
      fix: isOfCa ? REPLACE_CA : 'renew it with plasma cert renew, or at your CA',
      ...(leftMs <= 0 && { isInvalid: true }),
    }
  const early = chain.find(({ validFromDate }) => validFromDate.getTime() > nowMs)
  if (early !== undefined)
    yield {
      message: 'certificate is not valid yet',
      detail: `${subjectText(early)} is valid from ${early.validFromDate.toISOString()}`,
      fix: "check this machine's clock",
      isInvalid: true,
    }
}

/**
 * `tls.ca` verifies clients, and need not have the CA of the node's own certificate. So a chain
 * that ends elsewhere is certainly broken only if the missing intermediate is known.
 */
function* chainProblems(
  chain: readonly X509Certificate[],
  facts: CertificateFacts,
): Generator<CertificateProblem> {
  const last = chain.at(-1) as X509Certificate
  if (isRoot(last) || anchorOf(chain, trustedIn(facts)) !== undefined) return
  const known = [facts.nodeCa, facts.previous].flatMap((pem) => (pem ? certificatesIn(pem) : []))
  const missing = known.find((each) => !isRoot(each) && hasSigned(each, last))
  if (missing !== undefined)
    yield {
      message: 'certificate lacks its intermediate; clients will reject it',
      detail: `it is signed by ${subjectText(missing)}, which is not in its file`,
      fix: 'append the certificate of that intermediate CA to the file',
      isInvalid: true,
    }
  else if (facts.ca !== undefined && !isPubliclySigned(last))
    yield {
      message: UNKNOWN_CA,
      detail: `${subjectText(last)} is signed by ${last.issuer.replaceAll('\n', ', ')}, which is neither in its file nor in tls.ca`,
      fix: "append the missing intermediate to the file, or its CA's certificate if clients trust that one",
    }
}

/** The CAs that Node.js trusts. Parsing them takes tens of milliseconds, so it is done once. */
let publicRoots: readonly X509Certificate[] | undefined

function isPubliclySigned(certificate: X509Certificate): boolean {
  publicRoots ??= rootCertificates.map((pem) => new X509Certificate(pem))
  return publicRoots.some((root) => hasSigned(root, certificate))
}

function* hostProblems(
  own: X509Certificate,
  hosts: readonly string[],
): Generator<CertificateProblem> {
  for (const host of hosts) {
    if (isIP(host) ? own.checkIP(host) : own.checkHost(host, { subject: 'never' })) continue
    yield {
      message: 'certificate does not cover an advertised host',
      detail: `clients are told to use ${host}, but it names ${own.subjectAltName ?? 'no host'}`,
      fix: `add the host with plasma cert renew --host ${host}, or change client.advertise and http.advertise`,
    }
  }
}

/** Checks the CAs on which the certificates of clients and of joining nodes depend. */
function* problemsOfOtherCas(
  chain: readonly X509Certificate[],
  facts: CertificateFacts,
  nowMs: number,
): Generator<CertificateProblem> {
  const [nodeCa] = facts.nodeCa === undefined ? [] : certificatesIn(facts.nodeCa)
  const all = [...trustedIn(facts), ...(nodeCa ? [nodeCa] : [])]
  const lasts = ({ validToDate }: X509Certificate) =>
    validToDate.getTime() - nowMs > EXPIRY_WARNING_MS
  const fine = new Set([...chain, ...all.filter(lasts)].map(certificateId))
  const ending = all.find((each) => !fine.has(certificateId(each)))
  if (ending !== undefined)
    yield {
      message: 'certificate of a CA expires soon, or has expired',
      detail: `${subjectText(ending)} is valid until ${ending.validToDate.toISOString()}`,
      fix: `remove it from tls.ca if nobody uses it, or else ${REPLACE_CA}`,
    }
}
