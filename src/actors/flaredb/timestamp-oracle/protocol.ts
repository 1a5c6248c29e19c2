/**
 * Messages of the timestamp oracle (TSO), whose key is `SYSTEM`. Callers use the oracle of their own
 * node, which forwards to the leader if necessary.
 */

import { count, oneOf, struct } from '../../../base/schema.ts'
import { timestampSchema as timestamp } from '../../../core/flaredb/region/types.ts'
import { declareActor, request } from '../../../runtime/index.ts'
import { leadershipProtocol } from '../../chainfire/group/protocol.ts'

export const oracleProtocol = {
  ...leadershipProtocol,
  /**
   * Allocates consecutive timestamps from `first` on. They are greater than every timestamp that was
   * returned before this request was sent. `count` is clamped to between 1 and `MAX_TIMESTAMPS_PER_REQUEST`.
   */
  'get-timestamps': request(
    { count },
    { reply: struct({ first: timestamp, count }), error: oneOf('no-leader', 'overloaded') },
  ),
}
export type OracleProtocol = typeof oracleProtocol

export const oracleActor = declareActor('timestamp-oracle', oracleProtocol)
