/** The certificates and the service account key of a control plane. */

import { generateKeyPair, X509Certificate } from 'node:crypto'
import { promisify } from 'node:util'
import { Authority, type CertificateWithKey } from 'plasma-cluster/cli'

const AUTHORITY_DAYS = 3650
const LEAF_DAYS = 365
const RENEW_BEFORE_MS = 90 * 86_400_000

/** The names by which Pods reach the API server. */
const SERVICE_HOSTS = [
  '10.96.0.1',
  'kubernetes',
  'kubernetes.default',
  'kubernetes.default.svc',
  'kubernetes.default.svc.cluster.local',
]

export interface Leaves {
  readonly serving: CertificateWithKey
  /** For the API server's requests to kubelets, and for the server's health checks. */
  readonly admin: CertificateWithKey
  readonly controllerManager: CertificateWithKey
  readonly scheduler: CertificateWithKey
}

export interface Pki {
  readonly ca: CertificateWithKey
  /** Signs the tokens of Kubernetes service accounts. PEM. */
  readonly serviceAccountKey: string
  /** The server's names when the leaves were issued. */
  readonly hosts: readonly string[]
  readonly leaves: Leaves
}

export async function createPki(id: string, hosts: readonly string[]): Promise<Pki> {
  const { issued: ca } = await Authority.create(`k8shost ${id} CA`, AUTHORITY_DAYS)
  const { privateKey } = await promisify(generateKeyPair)('rsa', { modulusLength: 2048 })
  const serviceAccountKey = privateKey.export({ type: 'pkcs1', format: 'pem' }).toString()
  return { ca, serviceAccountKey, hosts, leaves: await issueLeaves(ca, hosts) }
}

export const needsRenewal = (pki: Pki, hosts: readonly string[], nowMs: number): boolean =>
  pki.hosts.join() !== hosts.join() ||
  new X509Certificate(pki.leaves.serving.cert).validToDate.getTime() - nowMs < RENEW_BEFORE_MS

/** Keeps the CA and the service account key. */
export const renewPki = async (pki: Pki, hosts: readonly string[]): Promise<Pki> => ({
  ...pki,
  hosts,
  leaves: await issueLeaves(pki.ca, hosts),
})

async function issueLeaves(ca: CertificateWithKey, hosts: readonly string[]): Promise<Leaves> {
  const authority = await Authority.load(ca)
  const client = (name: string, ...organizations: string[]) =>
    authority.issue({ name, organizations, hosts: [], days: LEAF_DAYS })
  return {
    serving: await authority.issue({
      name: 'kube-apiserver',
      hosts: [...new Set([...hosts, '127.0.0.1', ...SERVICE_HOSTS])],
      days: LEAF_DAYS,
    }),
    admin: await client('k8shost', 'system:masters'),
    controllerManager: await client('system:kube-controller-manager'),
    scheduler: await client('system:kube-scheduler'),
  }
}
