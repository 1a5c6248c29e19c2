/** Puts by one of etcd's users that is not root, so that its permissions are checked. */

import { Endpoints } from '../../src/client/endpoints.ts'
import { Permission_Type } from '../../src/rpc/proto/authpb/auth.ts'
import { AuthDefinition } from '../../src/rpc/proto/etcdserverpb/auth.ts'
import { countKeys, keyAt, putter } from './data.ts'
import { closedLoop, cycle, expectCount, type Row } from './row.ts'

const NAME = 'put-auth'
const CONNECTIONS = 99
const STREAMS = 10
const ROOT = { name: 'root', password: 'root' }
const USER = { name: 'writer', password: 'writer' }
const { fullName: AUTH, methods } = AuthDefinition

export const AUTH_PUT_ROW: Row = {
  name: NAME,
  title: 'Authenticated puts of 256 B, 990 in flight',
  metric: 'rate',
  cluster: NAME,
  inRounds: true,
  async prepare(cluster) {
    const options = { endpoints: cluster.endpoints, tls: undefined, user: ROOT, timeoutMs: 30_000 }
    const admin = cluster.closeAfterRow(new Endpoints(options))
    const range = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) }
    const perm = { ...range, permType: Permission_Type.READWRITE }
    await admin.write(AUTH, methods.roleAdd, { name: USER.name })
    await admin.write(AUTH, methods.roleGrantPermission, { name: USER.name, perm })
    for (const user of [ROOT, USER]) {
      await admin.write(AUTH, methods.userAdd, { ...user, options: undefined, hashedPassword: '' })
      await admin.write(AUTH, methods.userGrantRole, { user: user.name, role: user.name })
    }
    await admin.write(AUTH, methods.authEnable, {})
    const { token } = await admin.read(AUTH, methods.authenticate, USER)
    const clients = cluster.lightClients(CONNECTIONS, token)
    const put = putter(256)
    let keys = 0
    return {
      run: (seconds) =>
        closedLoop(CONNECTIONS * STREAMS, { seconds }, (worker) =>
          put(cycle(clients, worker), keyAt(NAME, keys++)),
        ),
      async verify() {
        expectCount('keys', await countKeys(cycle(clients, 0), NAME), keys)
        await admin.write(AUTH, methods.authDisable, {})
      },
    }
  },
}
