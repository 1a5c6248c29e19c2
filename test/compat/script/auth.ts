/** Users, roles and permissions. The section ends with authentication disabled. */

import { call, ctl, custom, differs, masked, type Step } from '../steps.ts'

const auth = (method: string, request: object = {}): Step => call(`Auth/${method}`, request)
const permit = (name: string, permType: string, key: string, range_end = ''): Step =>
  auth('RoleGrantPermission', { name, perm: { permType, key, range_end } })
const asRoot = (command: string, input = ''): Step => ctl(`--user=root:r ${command}`, input)

/** The latest token of each user, by cluster. */
const tokens = new Map<string, string>()

const logIn = (name: string, password: string): Step =>
  custom(`log in as ${name}`, async ({ raw, directory }) => {
    const response = await raw.call('Auth/Authenticate', { name, password }, {})
    const { token } = response as { token?: string }
    if (token === undefined) return JSON.stringify(response)
    tokens.set(`${directory} ${name}`, token)
    return 'ok'
  })

const as = (name: string, method: string, request: object = {}): Step =>
  custom(`as ${name}: ${method} ${JSON.stringify(request)}`, ({ run, directory }) =>
    run(call(method, request, { token: tokens.get(`${directory} ${name}`) ?? '' })),
  )

const ada = (method: string, request: object = {}): Step => as('ada', method, request)
const root = (method: string, request: object = {}): Step => as('root', method, request)
const txn = (request: object): Step => ada('KV/Txn', request)
const put = (key: string, more: object = {}) => ({ request_put: { key, value: '1', ...more } })

const SETUP: readonly Step[] = [
  auth('AuthEnable'),
  ctl('user add root:r'),
  auth('AuthEnable'),
  ctl('user grant-role root root'),
  auth('UserGrantRole', { user: 'root', role: 'root' }),
  auth('UserAdd', { name: 'ada', password: 'a' }),
  auth('UserAdd', { name: 'ada', options: { no_password: true } }),
  auth('UserAdd', { name: '', options: { no_password: true } }),
  auth('UserAdd', { name: 'cert', options: { no_password: true } }),
  ctl('role add app'),
  ...['app', '', 'more', 'other', 'root'].map((name) => auth('RoleAdd', { name })),
  ctl('role grant-permission app readwrite auth/a/ --prefix'),
  permit('app', 'WRITE', 'auth/r'),
  permit('app', 'READ', 'auth/r'),
  permit('app', 'WRITE', 'auth/w'),
  permit('app', 'READ', 'auth/m', 'auth/n'),
  permit('more', 'READ', 'auth/n', 'auth/p'),
  permit('more', 'READ', '\xff\xff', '\0'),
  permit('other', 'READ', 'auth/x'),
  permit('app', 'READ', ''),
  permit('app', 'READ', 'b', 'a'),
  permit('nothing', 'READ', 'b', 'b'),
  permit('nothing', 'READ', 'b'),
  auth('RoleGrantPermission', { name: 'app' }),
  auth('RoleRevokePermission', { role: 'app', key: 'auth/m' }),
  auth('RoleRevokePermission', { role: 'nothing', key: 'a' }),
  ctl('role revoke-permission other auth/x'),
  ...['more', 'app', 'nothing'].map((role) => auth('UserGrantRole', { user: 'ada', role })),
  auth('UserGrantRole', { user: 'nobody', role: 'nothing' }),
  auth('UserRevokeRole', { name: 'ada', role: 'other' }),
  auth('UserRevokeRole', { name: 'nobody', role: 'app' }),
  ...['UserGet', 'UserDelete', 'UserChangePassword'].map((each) => auth(each, { name: 'nobody' })),
  ...['RoleGet', 'RoleDelete'].map((method) => auth(method, { role: 'nothing' })),
  auth('RoleGet', { role: 'root' }),
  ctl('user get ada --detail'),
  ctl('user list'),
  ctl('role get app'),
  ctl('role list'),
  ctl('auth status'),
]

const KEYS: readonly Step[] = [
  call('KV/Range', { key: 'auth/r' }),
  call('KV/Range', { key: 'auth/r' }, { token: 'wrong.1' }),
  ...[
    { key: 'auth/r' },
    { key: 'auth/w' },
    { key: 'auth/r', range_end: 'auth/r\0' },
    { key: 'auth/r', range_end: 'auth/s' },
    { key: 'auth/m', range_end: 'auth/p' },
    { key: 'auth/m', range_end: 'auth/p0' },
    { key: 'auth/m', range_end: '\0' },
    { key: '\xff\xff\xff', range_end: '\0' },
    { key: '\0', range_end: '\0', serializable: true },
  ].map((range) => ada('KV/Range', range)),
  ...['KV/Put', 'KV/DeleteRange'].flatMap((method) => [
    ada(method, { key: 'auth/r' }),
    ada(method, { key: 'auth/w' }),
    ada(method, { key: 'auth/w', prev_kv: true }),
    ada(method, { key: 'auth/a/1', prev_kv: true }),
  ]),
  txn({ compare: [{ key: 'auth/r' }], success: [put('auth/w')] }),
  txn({ compare: [{ key: 'auth/w' }], success: [put('auth/w')] }),
  txn({ success: [put('auth/w')], failure: [put('auth/r')] }),
  txn({ success: [{ request_delete_range: { key: 'auth/w', prev_kv: true } }] }),
  txn({ success: [{ request_txn: { success: [put('auth/a/2')] } }] }),
  differs(
    txn({ failure: [{ request_txn: { success: [put('auth/r')] } }] }),
    /permission denied/,
    'etcd 3.5.16 does not check nested transactions',
  ),
  ctl('--user ada:a watch auth/w'),
  ctl('watch auth/r'),
]

const LEASES: readonly Step[] = [
  ada('Lease/LeaseGrant', { ID: 7001, TTL: 100 }),
  root('Lease/LeaseGrant', { ID: 7002, TTL: 100 }),
  ada('KV/Put', { key: 'auth/w', lease: 7002 }),
  ada('Lease/LeaseTimeToLive', { ID: 7002, keys: true }),
  root('KV/Put', { key: 'auth/r', lease: 7001 }),
  masked(ada('Lease/LeaseTimeToLive', { ID: 7001, keys: true }), /"TTL":"\d+"/g),
  ada('KV/Put', { key: 'auth/w', lease: 7001 }),
  ada('Lease/LeaseRevoke', { ID: 7001 }),
  ada('Lease/LeaseRevoke', { ID: 7002 }),
  ada('Lease/LeaseRevoke', { ID: 7002 }),
  root('Lease/LeaseRevoke', { ID: 7001 }),
  differs(call('Lease/LeaseLeases', {}), /user name is empty/, 'etcd 3.5.16 needs no user'),
]

const ADMINISTRATION: readonly Step[] = [
  ...['AuthStatus', 'AuthDisable', 'UserList', 'RoleList'].map((each) => ada(`Auth/${each}`)),
  auth('UserList'),
  ...['ada', 'root'].map((name) => ada('Auth/UserGet', { name })),
  ...['more', 'other'].map((role) => ada('Auth/RoleGet', { role })),
  ada('Auth/UserChangePassword', { name: 'ada', password: 'b' }),
  ada('Auth/UserGrantRole', { user: 'ada', role: 'root' }),
  ada('Cluster/MemberRemove', { ID: 1 }),
  differs(ada('KV/Compact', { revision: 1 }), /permission denied/, 'etcd 3.5.16 needs no user'),
  root('Auth/UserDelete', { name: 'root' }),
  root('Auth/RoleDelete', { role: 'root' }),
  root('Auth/UserRevokeRole', { name: 'root', role: 'root' }),
  asRoot('user revoke-role ada more'),
  ada('KV/Range', { key: 'auth/n' }),
  asRoot('role delete app'),
  ada('KV/Range', { key: 'auth/r' }),
  ada('Auth/UserGet', { name: 'ada' }),
  asRoot('user passwd ada --interactive=false', 'b\n'),
  ada('Auth/UserGet', { name: 'ada' }),
  logIn('ada', 'a'),
  logIn('ada', 'b'),
  asRoot('user delete ada'),
  ada('Auth/UserGet', { name: 'ada' }),
]

export const AUTH: readonly Step[] = [
  ...SETUP,
  ctl('--endpoints=$ENDPOINT2 auth enable'),
  logIn('nobody', 'a'),
  differs(logIn('cert', 'a'), /invalid user ID or password/, 'etcd reveals that the user exists'),
  logIn('root', 'r'),
  logIn('ada', 'a'),
  ...KEYS,
  ...LEASES,
  ...ADMINISTRATION,
  asRoot('auth disable'),
  auth('AuthDisable'),
  auth('AuthStatus'),
  call('KV/DeleteRange', { key: 'auth/', range_end: 'auth0' }),
]
