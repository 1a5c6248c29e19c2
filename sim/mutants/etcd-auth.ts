/** Mutants of etcd's Auth service. */

import { edit, type Mutant } from './mutant.ts'

const schedule = 'sim/schedules/etcd-auth.yaml'
const STORE = 'api/chainfire/auth/store.ts'

export const ETCD_AUTH_MUTANTS: readonly Mutant[] = [
  {
    name: 'auth-change-returns-early',
    breaks: 'no thread uses the old users and roles after a change has returned',
    edits: [edit(STORE, 'affectsAccess ? await', 'affectsAccess && false ? await')],
    schedule,
  },
  {
    name: 'auth-enabled-without-members',
    breaks: 'a member that is cut off does not take authentication for disabled',
    edits: [edit(STORE, 'for (const member of members) nodes.add(member)', '')],
    schedule,
  },
  {
    name: 'auth-new-replica-trusted',
    breaks: 'a member that is catching up does not take authentication for disabled',
    edits: [edit('api/chainfire/auth/cache.ts', '#isMember = false', '#isMember = true')],
    schedule,
  },
  {
    name: 'auth-deleted-role-held',
    breaks: 'deleting a role takes it from its users',
    edits: [edit('core/chainfire/auth/changes.ts', 'without(user.roles, role.name)', 'user.roles')],
    schedule,
  },
]
