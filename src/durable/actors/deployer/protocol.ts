/** Messages of the deployer, through which a deployment reaches the main thread of each node. */

import { added, count, optional, struct, text } from '../../../base/schema.ts'
import { declareActor, type MessageOf, message, request } from '../../../runtime/index.ts'
import { hashSchema, MAX_MANIFEST_BYTES } from '../../core/deployments.ts'
import { type CheckOutput, checkInputSchema, checkOutputSchema } from '../../core/findings.ts'
import { report as attemptReport } from '../protocol.ts'

export const MAX_ERROR_LENGTH = 2048

/**
 * Ends a node's error if the code is not at fault, so that the same deployment may succeed later.
 * It is not a field of the report, because a coordinator of 0.5.0 could not decode one.
 */
export const TRY_LATER = '; try again later'

export interface NodeReport {
  readonly error: string | undefined
  readonly manifest: string | undefined
  readonly checked?: CheckOutput | undefined
}

const report = struct<NodeReport>({
  error: optional(text(MAX_ERROR_LENGTH)),
  /** After `load`: the bundle's `KindManifest`s, as JSON. */
  manifest: optional(text(MAX_MANIFEST_BYTES)),
  /** After `check`, unless the bundle is no longer loaded. */
  checked: added(checkOutputSchema),
})

const deployerProtocol = {
  /** Loads a stored bundle in new processes, which wait for `follow`. */
  load: request({ hash: hashSchema }, { reply: report }),
  /**
   * Replies once the node runs the current deployment. Processes that have loaded another are
   * discarded.
   */
  follow: request({}, { reply: report }),
  /** From a retired user thread, which gets no replies. The deployer takes it to its actor. */
  report: message({ report: attemptReport }),
  /** The reply is the number of those that have not arrived yet. */
  'count-reports': request({}, { reply: count }),
  /** From `NodeActorDeps.deploy`. */
  done: message({ token: count, report }),
  /**
   * Tries rows on a loaded bundle, which then stays loaded for longer. The first has no input, and
   * finds missing secrets.
   */
  check: request({ hash: hashSchema, input: optional(checkInputSchema) }, { reply: report }),
  /** Replies once the user threads know the current pauses. */
  'read-pauses': request({}, { reply: report }),
}
export type DeployerProtocol = typeof deployerProtocol

export type DeployStep = MessageOf<DeployerProtocol, 'load' | 'check' | 'follow' | 'read-pauses'>

export const deployerActor = declareActor('deployer', deployerProtocol)
