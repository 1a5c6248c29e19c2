/** Messages of the deployer, through which a deployment reaches the main thread of each node. */

import { count, type Infer, optional, struct, text } from '../../base/schema.ts'
import { hashSchema, MAX_MANIFEST_BYTES } from '../../core/durable/deployments.ts'
import { declareActor, message, request } from '../../runtime/index.ts'
import { report as attemptReport } from '../durable/protocol.ts'

export const MAX_ERROR_LENGTH = 2048

const report = struct({
  error: optional(text(MAX_ERROR_LENGTH)),
  /** After `load`: the bundle's `KindManifest`s, as JSON. */
  manifest: optional(text(MAX_MANIFEST_BYTES)),
})
export type NodeReport = Infer<typeof report>

const deployerProtocol = {
  /** Loads a stored bundle on new threads, which wait for `follow`. */
  load: request({ hash: hashSchema }, { reply: report }),
  /** Replies once the node runs the current deployment. Threads that have loaded another are discarded. */
  follow: request({}, { reply: report }),
  /** From a retired user thread, which gets no replies. The deployer takes it to its actor. */
  report: message({ report: attemptReport }),
  /** The reply is the number of those that have not arrived yet. */
  'count-reports': request({}, { reply: count }),
  /** From `NodeActorDeps.deploy`. */
  done: message({ token: count, report }),
}
export type DeployerProtocol = typeof deployerProtocol

export const deployerActor = declareActor('deployer', deployerProtocol)
