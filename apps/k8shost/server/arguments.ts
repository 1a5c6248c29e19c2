/** The files and command lines of the Kubernetes components. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { CertificateWithKey } from 'plasma-cluster/cli'
import { base64, kubeconfigOf } from '../api-client.ts'
import { objectPrefix } from '../names.ts'
import { localHostOf, type Program, type ServerConfig, urlOf } from './config.ts'
import { CONTROLLERS } from './controllers.ts'
import type { PlaneRecord } from './storage.ts'
import { USER_PREFIX, type Webhooks } from './webhooks.ts'

/** kubeadm's default, and the usual one of Pod networks. */
const SERVICE_RANGE = '10.96.0.0/12'
const POD_RANGE = '10.244.0.0/16'

export interface Wiring {
  readonly id: string
  readonly directory: string
  readonly record: PlaneRecord
  /** The IP address of `advertise`. */
  readonly address: string
  readonly sockets: readonly string[]
  /** The socket of the proxy for all other connections of the API server. */
  readonly egress: string
  readonly webhooks: Webhooks
}

/** Writes the files that the returned arguments name. */
export function prepareArguments(
  config: ServerConfig,
  { id, directory, record: { port, pki }, address, sockets, egress, webhooks }: Wiring,
): Record<Program, readonly string[]> {
  const file = (name: string, content: string | object): string => {
    const path = join(directory, name)
    const text = typeof content === 'string' ? content : JSON.stringify(content)
    writeFileSync(path, text, { mode: 0o600 })
    return path
  }
  const kubeconfig = (name: string, server: string, user: object): string =>
    file(`${name}.kubeconfig`, kubeconfigOf(name, server, pki.ca.cert, user))
  // The server's lease admits one instance, and a leader election would end them in an outage.
  const controller = (name: string, { cert, key }: CertificateWithKey) => ({
    kubeconfig: kubeconfig(name, urlOf(localHostOf(config), port), {
      'client-certificate-data': base64(cert),
      'client-key-data': base64(key),
    }),
    'leader-elect': false,
    'secure-port': 0,
  })
  const ca = file('ca.crt', pki.ca.cert)
  const serviceAccountKey = file('service-account.key', pki.serviceAccountKey)
  const webhook = kubeconfig('webhook', webhooks.url, { token: webhooks.token })
  const isLoopback = address.startsWith('127.') || address === '::1'
  return {
    'kube-apiserver': flags({
      'bind-address': config.host,
      'secure-port': port,
      'advertise-address': address,
      'external-hostname': config.advertise,
      // Kubernetes rejects a loopback address as the endpoint of a Service.
      'endpoint-reconciler-type': isLoopback ? 'none' : 'lease',
      'service-cluster-ip-range': SERVICE_RANGE,
      'tls-cert-file': file('serving.crt', pki.leaves.serving.cert),
      'tls-private-key-file': file('serving.key', pki.leaves.serving.key),
      'etcd-servers': sockets.map((path) => `unix://${path}`).join(),
      'etcd-prefix': objectPrefix(id),
      'etcd-compaction-interval': 0,
      'client-ca-file': ca,
      'enable-bootstrap-token-auth': true,
      'authentication-token-webhook-config-file': webhook,
      'authentication-token-webhook-version': 'v1',
      // The API server also caches each successful authentication for 10 s.
      'authentication-token-webhook-cache-ttl': '2s',
      'authorization-config': file('authorization.json', authorizationConfig(webhook)),
      'service-account-issuer': 'https://kubernetes.default.svc.cluster.local',
      'service-account-key-file': serviceAccountKey,
      'service-account-signing-key-file': serviceAccountKey,
      'kubelet-client-certificate': file('admin.crt', pki.leaves.admin.cert),
      'kubelet-client-key': file('admin.key', pki.leaves.admin.key),
      'kubelet-preferred-address-types': 'InternalIP,ExternalIP,Hostname',
      'egress-selector-config-file': file('egress.json', egressConfig(egress)),
      // The controllers would follow a redirect, and do not use the proxy.
      'aggregator-reject-forwarding-redirect': true,
      'enable-admission-plugins': 'NodeRestriction',
      'allow-privileged': true,
      profiling: false,
    }),
    'kube-controller-manager': flags({
      ...controller('controller-manager', pki.leaves.controllerManager),
      controllers: CONTROLLERS.join(),
      'use-service-account-credentials': true,
      'service-account-private-key-file': serviceAccountKey,
      'root-ca-file': ca,
      'cluster-signing-cert-file': ca,
      'cluster-signing-key-file': file('ca.key', pki.ca.key),
      'allocate-node-cidrs': true,
      'cluster-cidr': POD_RANGE,
      'flex-volume-plugin-dir': join(directory, 'volume-plugins'),
    }),
    'kube-scheduler': flags(controller('scheduler', pki.leaves.scheduler)),
  }
}

const flags = (values: Record<string, string | number | boolean>): readonly string[] =>
  Object.entries(values).map(([name, value]) => `--${name}=${value}`)

/** Webhooks with a URL count as `controlplane`. */
const egressConfig = (udsName: string): object => ({
  apiVersion: 'apiserver.k8s.io/v1beta1',
  kind: 'EgressSelectorConfiguration',
  egressSelections: ['cluster', 'controlplane'].map((name) => ({
    name,
    connection: { proxyProtocol: 'HTTPConnect', transport: { uds: { udsName } } },
  })),
})

/** IAM comes first, so that its denials win. The components do not depend on it. */
const authorizationConfig = (kubeConfigFile: string): object => ({
  apiVersion: 'apiserver.config.k8s.io/v1',
  kind: 'AuthorizationConfiguration',
  authorizers: [
    {
      type: 'Webhook',
      name: 'iam',
      webhook: {
        connectionInfo: { type: 'KubeConfigFile', kubeConfigFile },
        matchConditions: [{ expression: `request.user.startsWith('${USER_PREFIX}')` }],
        matchConditionSubjectAccessReviewVersion: 'v1',
        subjectAccessReviewVersion: 'v1',
        authorizedTTL: '5s',
        unauthorizedTTL: '2s',
        timeout: '10s',
        failurePolicy: 'Deny',
      },
    },
    { type: 'Node', name: 'node' },
    { type: 'RBAC', name: 'rbac' },
  ],
})
