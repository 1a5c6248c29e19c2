/**
 * Lets other nodes fetch this node's part of a bug report over the links, which reach also the
 * nodes that clients cannot. The node's main thread collects that part (`src/node/diagnostics`),
 * and this actor only hands it over. Collecting takes seconds, so the caller asks until the part is
 * ready.
 */

import type { Bytes } from '../../base/bytes.ts'
import { defineBuiltInActor } from '../../runtime/index.ts'
import { diagnosticsActor } from './protocol.ts'

export interface DiagnosticsSource {
  /** Returns the compressed part, or undefined while it is not ready. */
  poll(id: string, profileMs: number): Bytes | undefined
}

/** `source` returns undefined until the node has started. */
export const defineDiagnostics = (source: () => DiagnosticsSource | undefined) =>
  defineBuiltInActor({
    ...diagnosticsActor,
    placement: 'main',
    keys: [''],
    create: () => ({
      handlers: {
        'get-diagnostics': ({ id, profileMs }, caller) =>
          caller.replyNow({ report: source()?.poll(id, profileMs) }),
      },
    }),
  })
