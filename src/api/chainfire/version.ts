/** The etcd version that the API reports. Clients use it to detect features. */
export const ETCD_VERSION = '3.6.5'
export const CLUSTER_VERSION = '3.6.0'
export const STORAGE_VERSION = '3.6.0'
