/** Valid requests of etcd's Auth service. With `access: iam` they are rejected. */

import type { DescMethod } from '@bufbuild/protobuf'
import { encode, METHODS, type Tree } from './messages.ts'
import type { Target } from './target.ts'

const RANGE = { key: 'a', range_end: 'b' }

/** Adds a user, a role and a permission, if they are accepted. Returns their name. */
async function populate(target: Target, name: string): Promise<string> {
  const requests: Readonly<Record<string, Tree>> = {
    UserAdd: { name, password: 'secret' },
    RoleAdd: { name },
    UserGrantRole: { user: name, role: name },
    RoleGrantPermission: { name, perm: RANGE },
  }
  for (const [method, request] of target.access === 'open' ? Object.entries(requests) : []) {
    const path = `etcdserverpb.Auth/${method}`
    await target.call(path, [encode((METHODS.get(path) as DescMethod).input, request)])
  }
  return name
}

const WRITES: Readonly<Record<string, (name: string) => Tree>> = {
  UserAdd: (name) => ({ name: `${name}+`, password: 'secret', options: {} }),
  UserDelete: (name) => ({ name }),
  UserChangePassword: (name) => ({ name, password: 'other' }),
  UserGrantRole: (user) => ({ user, role: 'root' }),
  UserRevokeRole: (name) => ({ name, role: name }),
  RoleAdd: (name) => ({ name: `${name}+` }),
  RoleDelete: (role) => ({ role }),
  RoleGrantPermission: (name) => ({ name, perm: { ...RANGE, permType: 2 } }),
  RoleRevokePermission: (role) => ({ role, ...RANGE }),
}

const READS: typeof WRITES = {
  AuthDisable: () => ({}),
  UserGet: (name) => ({ name }),
  UserList: () => ({}),
  RoleGet: (role) => ({ role }),
  RoleList: () => ({}),
}

const seedsOf = (requests: typeof WRITES, more: { readonly writes?: string }) =>
  Object.entries(requests).map(([method, requestOf]) => {
    const request = async (target: Target, unique: number) =>
      requestOf(await populate(target, `name${unique}`))
    return [`etcdserverpb.Auth/${method}`, [{ ...more, onlyWith: 'open', request }]] as const
  })

export const AUTH_SEEDS = {
  'etcdserverpb.Auth/AuthEnable': [{ rejected: 'there is no root user' }],
  ...Object.fromEntries([...seedsOf(WRITES, { writes: 'etcd-auth/' }), ...seedsOf(READS, {})]),
}
