/** The names of k8shost's actors, Chainfire keys and IAM records. */

export const REGISTRY_KIND = 'k8s-registry'
export const REGISTRY_KEY = 'main'
/** Keeps the registry's state below 32 KiB. */
export const MAX_PLANES = 100

/** The IAM resource kinds of a control plane, and of the requests to its API server. */
export const CLUSTER_RESOURCE = 'k8s-cluster'
export const API_RESOURCE = 'k8s-api'

/** No project may own these keys. */
export const ROOT = '/k8shost/'
export const LOCK_KEY = `${ROOT}server`
export const recordKey = (id: string): string => `${ROOT}planes/${id}`
export const portKey = (port: number): string => `${ROOT}ports/${port}`
/** Where the API server stores its objects. It adds a slash. */
export const objectPrefix = (id: string): string => `${ROOT}objects/${id}`

/** Starts the IDs of the control planes' service accounts, roles and bindings. */
export const ACCOUNT_PREFIX = 'k8shost-plane-'

export interface PlaneName {
  readonly org: string
  readonly project: string
  readonly name: string
}

const LABEL = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/

/** Returns undefined unless `key` is `ORG/PROJECT/NAME`, and each part is a DNS label. */
export function parseKey(key: string): PlaneName | undefined {
  const parts = key.split('/')
  const [org = '', project = '', name = ''] = parts
  const isValid = parts.length === 3 && parts.every((part) => LABEL.test(part))
  return isValid ? { org, project, name } : undefined
}
