/** What a simulated data directory holds besides the store, as `src/node/membership.ts` keeps it in files. */

import { type AdmissionOptions, PeerAdmission } from '../../../src/core/membership/admission.ts'
import type {
  ClusterConfig,
  ClusterIdentity,
  NodeStart,
} from '../../../src/core/membership/identity.ts'

export interface IdentityFiles {
  readonly incarnation: string
  cluster: ClusterIdentity | undefined
  readonly starts: string[]
  lastStarts: readonly NodeStart[]
}

export function emptyFiles(incarnation: string): IdentityFiles {
  return { incarnation, cluster: undefined, starts: [], lastStarts: [] }
}

export interface ProcessSetup extends Pick<AdmissionOptions, 'rejoin'> {
  readonly name: string
  /** Unique in the run. */
  readonly start: string
  readonly address: string
  readonly config: ClusterConfig
}

/** Starts a process on these files. */
export function startAdmission(files: IdentityFiles, setup: ProcessSetup): PeerAdmission {
  const { name, start, address, config, rejoin } = setup
  files.starts.push(start)
  const admission = new PeerAdmission({
    self: { name, incarnation: files.incarnation, start, address },
    listed: address === name,
    config,
    configuredMembers: config.members,
    cluster: files.cluster,
    rejoin,
    starts: new Set(files.starts),
    lastStarts: files.lastStarts,
    proposedId: `cluster-of-${start}`,
    saveCluster: (cluster) => {
      files.cluster = cluster
    },
    saveLastStarts: (starts) => {
      files.lastStarts = starts
    },
  })
  admission.run()
  return admission
}
