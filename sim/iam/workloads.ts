/** What a run with IAM does and demands beside Chainfire's clients. */

import type { Finding } from '../engine/checkers/violation.ts'
import type { World } from '../engine/world/world.ts'
import { AuditPart } from './audit.ts'
import { ChangePart } from './changes.ts'
import { Doors } from './endpoints.ts'
import { PolicyPart } from './policy.ts'
import { TokenPart } from './tokens.ts'

export interface IamPart {
  start(): void
  /** It has done what it wanted to do while everything breaks. */
  readonly finished: boolean
  stop(): void
  /** What keeps it from being at rest once everything is healed. */
  lacking(): readonly string[]
  /** After clean stops. */
  judge(): readonly Finding[]
}

export function iamParts(world: World): readonly IamPart[] {
  const doors = new Doors(world)
  return [AuditPart, ChangePart, PolicyPart, TokenPart].map((Part) => new Part(world, doors))
}
