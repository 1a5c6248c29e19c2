/** The messages of the actor that hands over a node's part of a bug report. See `actor.ts`. */

import { bytes, count, optional, struct, text } from '../../base/schema.ts'
import { declareActor, request } from '../../runtime/index.ts'

/** A part must fit in one frame of a link. */
export const MAX_DIAGNOSTICS_BYTES = 3 * 1024 * 1024

export const diagnosticsActor = declareActor('node-diagnostics', {
  /** The first request with a new `id` starts a collection. Nodes of Plasma 0.5 lack this actor. */
  'get-diagnostics': request(
    { id: text(32), profileMs: count },
    { bulk: true, reply: struct({ report: optional(bytes(MAX_DIAGNOSTICS_BYTES)) }) },
  ),
})
