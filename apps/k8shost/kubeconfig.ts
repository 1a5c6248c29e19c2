/** The kubeconfig format. */

export const base64 = (text: string): string => Buffer.from(text).toString('base64')

/** A config with one cluster, user and context, all called `name`. `ca` is in PEM. */
export const kubeconfigOf = (name: string, server: string, ca: string, user: object): object => ({
  apiVersion: 'v1',
  kind: 'Config',
  clusters: [{ name, cluster: { server, 'certificate-authority-data': base64(ca) } }],
  users: [{ name, user }],
  contexts: [{ name, context: { cluster: name, user: name } }],
  'current-context': name,
})
