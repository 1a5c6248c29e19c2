/** The roster's record in the system group. */

import { type RecordCodec, recordCodec } from '../../base/record-codec.ts'
import { type Roster, roster } from '../../core/membership/roster.ts'

export const ROSTER_KEY = 'membership/roster'

export const rosterRecord: RecordCodec<Roster> = recordCodec(roster)
