/** Fetches what `plasma bug-report` saves. Its formats may change with any release. */

import {
  type ClusterDiagnostics,
  MembershipDefinition,
  type NodeDiagnostics,
} from '../../../generated/proto/plasma/v1/membership.ts'
import type { Endpoints } from '../endpoints.ts'

const { fullName, methods } = MembershipDefinition

/** Both methods work without a quorum, and throw `CallFailed`. */
export class Diagnostics {
  readonly #endpoints: Endpoints

  constructor(endpoints: Endpoints) {
    this.#endpoints = endpoints
  }

  /** Returns the names of all nodes, and the cluster's health as the serving node sees it. */
  ofCluster(): Promise<ClusterDiagnostics> {
    return this.#endpoints.read(fullName, methods.getClusterDiagnostics, {})
  }

  /** Returns one node's part. It takes a few seconds longer than its profiles. */
  ofNode(node: string, profileSeconds: number): Promise<NodeDiagnostics> {
    return this.#endpoints.read(fullName, methods.getNodeDiagnostics, { node, profileSeconds })
  }
}
