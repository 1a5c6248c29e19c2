/** Identifies X.509 certificates, and follows them to the CAs that have signed them (RFC 5280). */

import { hash, X509Certificate } from 'node:crypto'

/** Real chains have two to four certificates. */
const MAX_CHAIN_LENGTH = 8

export const CERTIFICATE_ID = /^[0-9a-f]{16}$/

/**
 * Returns the ID by which commands and findings name a certificate. It is a hash of the public key,
 * so a renewed certificate keeps its ID, and renewing does not undo a revocation.
 */
export const certificateId = ({ publicKey }: X509Certificate): string =>
  hash('sha256', publicKey.export({ type: 'spki', format: 'der' })).slice(0, 16)

/** Parses all certificates in a PEM text. Throws if there is none, or one is malformed. */
export function certificatesIn(pem: string): X509Certificate[] {
  const blocks = pem.match(/-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----/gs)
  if (blocks === null) throw new Error('no certificate')
  return blocks.map((block) => new X509Certificate(block))
}

/** Names alone prove nothing, because an old CA and its successor may have the same one. */
export const hasSigned = (issuer: X509Certificate, certificate: X509Certificate): boolean =>
  certificate.issuer === issuer.subject && certificate.verify(issuer.publicKey)

export const isRoot = (certificate: X509Certificate): boolean => hasSigned(certificate, certificate)

/**
 * Returns `first`, followed by the certificate that has signed it, and so on as far as `candidates`
 * reach. If a CA has several certificates, this takes the one that is valid longest. It checks
 * signatures, but no dates.
 */
export function chainOf(
  first: X509Certificate,
  candidates: readonly X509Certificate[],
): X509Certificate[] {
  const sorted = candidates.toSorted((a, b) => b.validToDate.getTime() - a.validToDate.getTime())
  const chain = [first]
  for (let last = first; chain.length < MAX_CHAIN_LENGTH && last.issuer !== last.subject; ) {
    const signed = last
    const issuer = sorted.find((each) => !chain.includes(each) && hasSigned(each, signed))
    if (issuer === undefined) break
    chain.push(issuer)
    last = issuer
  }
  return chain
}

/** Returns the ID of the first certificate of `chain` that is among `trusted`, if there is one. */
export function anchorOf(
  chain: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
): string | undefined {
  const anchor = chain.find((each) =>
    trusted.some(({ publicKey }) => publicKey.equals(each.publicKey)),
  )
  return anchor && certificateId(anchor)
}

/** Returns the certificate of a chain that expires first. */
export const firstToExpire = (chain: readonly X509Certificate[]): X509Certificate =>
  chain.reduce((first, each) => (each.validToDate < first.validToDate ? each : first))

/** Returns a certificate's subject on one line, such as `CN=prod CA`. */
export const subjectText = ({ subject = '' }: X509Certificate): string =>
  subject.replaceAll('\n', ', ')
