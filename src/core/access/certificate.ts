/** The principal that a client's TLS certificate names. */

import { parseSubject } from './subject.ts'
import type { PrincipalRef } from './types.ts'

interface Certificate {
  readonly subjectAltName?: string | undefined
}

/** Returns the alternative names that are SPIFFE IDs, as Node writes them: `URI:spiffe://...`. */
export function spiffeNamesOf({ subjectAltName = '' }: Certificate): readonly string[] {
  // Node writes a name with special characters as a JSON string, which may contain the separator.
  const names = subjectAltName.match(/(?:"(?:[^"\\]|\\.)*"|[^,"])+/g) ?? []
  return names.map((name) => name.trim()).filter((name) => /^URI:"?spiffe:/i.test(name))
}

/**
 * Reads the principal from a SPIFFE ID such as `spiffe://domain/user/ada`. The common name is
 * ignored.
 */
export function certificatePrincipal(
  certificate: Certificate,
  trustDomain?: string,
): PrincipalRef | undefined {
  const [id = '', ...others] = spiffeNamesOf(certificate)
  const [, domain, subject] = /^URI:spiffe:\/\/([^/]+)\/([^?#]+)$/.exec(id) ?? []
  if (subject === undefined || others.length > 0) return undefined
  return trustDomain === undefined || domain === trustDomain ? parseSubject(subject) : undefined
}
