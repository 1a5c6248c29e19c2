import type { Random } from '../../base/ports/random.ts'
import type { Chainfire } from '../chainfire/router/chainfire.ts'
import type { Gate } from '../gate/gate.ts'
import type { TokenOffice } from '../iam/tokens/office.ts'
import type { DoorLimits } from '../limits.ts'
import type { LeaderMonitor } from './leader-monitor.ts'
import type { Membership } from './member-list.ts'

export interface ServiceParts {
  readonly chainfire: Chainfire
  readonly membership: Membership
  readonly random: Random
  readonly gate: Gate
  readonly limits: DoorLimits
  readonly leaders: LeaderMonitor
  readonly tokens: TokenOffice
  /** Whether clients must authenticate. */
  readonly isGuarded: boolean
}
