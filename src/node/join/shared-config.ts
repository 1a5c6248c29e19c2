/** The part of a member's config that a joining node receives. */

import type { Setting } from '../../core/membership/identity.ts'
import { appsAmong } from '../config/apps.ts'
import { configSchema, leafPaths, type NodeConfig, valueAt } from '../config/schema.ts'

const SHARED =
  /^(cluster\.(name|secret|leaderZone)|access|actors|client\.remoteEtcdUsers|http\.tls|tls\.clientAuth|links\.(compress|dht|tcp)|(deploy|iam|audit|raft|limits|flare|unsafe)\..*)$/
/** Describes one machine. */
const LOCAL = 'flare.labels'

export const sharedKeys = (): string[] =>
  leafPaths()
    .map((path) => path.join('.'))
    .filter((key) => SHARED.test(key) && key !== LOCAL)

/** The shared keys that do not have their default value. The values are JSON. */
export function sharedConfig(member: NodeConfig): Setting[] {
  // Every node has the applications, but not the other actor files.
  const config = { ...member, actors: appsAmong(member.actors) }
  const defaults = configSchema.parse(PLACEHOLDER)
  return sharedKeys().flatMap((key): Setting[] => {
    const value = JSON.stringify(valueAt(config, key))
    const isDefault =
      valueAt(PLACEHOLDER, key) === undefined && value === JSON.stringify(valueAt(defaults, key))
    return isDefault ? [] : [[key, value]]
  })
}

/** The keys that have no default. */
export const PLACEHOLDER = {
  cluster: { name: 'unknown', secret: 'not known yet' },
  node: 'unknown',
  data: '.',
  access: 'iam',
  client: { port: 0 },
  http: { port: 0 },
  links: { host: '0.0.0.0', port: 0 },
}
