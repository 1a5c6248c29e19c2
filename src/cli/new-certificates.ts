/** Generates the certificate files of a new cluster: a CA, one per node, and one for a client. */

import { hostname } from 'node:os'
import { join } from 'node:path'
import { isWildcard, machineAddresses, withoutZone } from '../config/addresses.ts'
import { Authority, type Issued } from './certificates.ts'

export interface NewFile {
  readonly path: string
  readonly text: string
  /** Whether only the owner may read the file. */
  readonly secret: boolean
}

/** Long, because replacing the CA affects every client. */
const AUTHORITY_DAYS = 3650
const CERTIFICATE_DAYS = 825

export interface CertifiedCluster {
  readonly names: readonly string[]
  readonly cluster: string
  /** Address that the nodes listen on. */
  readonly host: string
  readonly advertise?: string | undefined
}

export async function newCertificates(
  directory: string,
  { names, cluster, host, advertise }: CertifiedCluster,
): Promise<NewFile[]> {
  const authority = await Authority.make(`${cluster} CA`, AUTHORITY_DAYS)
  const pair = (name: string, { cert, key }: Issued): NewFile[] => [
    { path: join(directory, `${name}.crt`), text: cert, secret: false },
    { path: join(directory, `${name}.key`), text: key, secret: true },
  ]
  const nodes = await Promise.all(
    names.map(async (name) =>
      pair(
        name,
        await authority.issue({
          name,
          hosts: hostsOf(name, host, advertise),
          days: CERTIFICATE_DAYS,
        }),
      ),
    ),
  )
  const uri = `spiffe://${cluster}/service-account/client`
  const client = await authority.issue({ name: 'client', hosts: [], uri, days: CERTIFICATE_DAYS })
  return [...pair('ca', authority.issued), ...nodes.flat(), ...pair('client', client)]
}

/** All known names and addresses by which clients may reach the node. */
function hostsOf(name: string, host: string, advertise = name): string[] {
  const bound = isWildcard(host) ? machineAddresses() : [withoutZone(host)]
  return [...new Set([name, 'localhost', hostname(), '127.0.0.1', '::1', ...bound, advertise])]
}
