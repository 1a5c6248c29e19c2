/** How nodes warn each other of user code that has cost one of them a worker thread. */

import { count, text } from '../../base/schema.ts'
import { declareActor, message } from '../../runtime/index.ts'

/** One instance on the main thread of each node that has actor files, with an empty key. */
export const stuckHandlersActor = declareActor('stuck-handlers', {
  stopped: message({
    actorKind: text(64),
    key: text(2048),
    handler: text(2048),
    checksum: count,
    reason: text(1024),
  }),
})
