/** For Plasma 0.3.0, whose bundles, manifests and lists of kinds have no `role`. Only here do handlers' names tell it. */

import { type KindAccess, roleOf } from './iam.ts'
import type { KindRole } from './types.ts'

export function inferRole(kind: KindAccess): KindRole | undefined {
  if (roleOf(kind, 'as-child') && roleOf(kind, 'steps')) return 'workflow'
  return roleOf(kind, 'acquire') && roleOf(kind, 'probed') ? 'limiter' : undefined
}

/** `ListKinds` names only the handlers that clients can call, which do not tell a limiter. */
export const inferListedRole = (handlers: readonly string[]): KindRole | '' =>
  ['start', 'cancel', 'resume', 'status', 'steps'].every((name) => handlers.includes(name))
    ? 'workflow'
    : ''
