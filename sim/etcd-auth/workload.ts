/**
 * The workload of etcd's Auth service: administrators change users and roles, and enable and disable
 * authentication, while clients present old and new tokens to the gates of all nodes. Tokens are
 * issued directly, because hashing a password needs a real thread.
 */

import { groupActor } from '../../src/actors/chainfire/group/protocol.ts'
import { rangeOf } from '../../src/actors/chainfire/system/requests.ts'
import { OPEN_GATE } from '../../src/api/access/gate.ts'
import { CHAINFIRE } from '../../src/api/chainfire/auth/marker.ts'
import { createEtcdAuth, type EtcdAuth } from '../../src/api/gate/etcd-auth.ts'
import { EMPTY, keyBytes } from '../../src/base/bytes.ts'
import { nodeName } from '../../src/base/ids.ts'
import { NOOP_METER } from '../../src/base/ports.ts'
import { AccessTable } from '../../src/core/chainfire/auth/access.ts'
import {
  type AuthState,
  INITIAL_STATE,
  type KeyRange,
} from '../../src/core/chainfire/auth/state.ts'
import { SERVER_CLOCK } from '../../src/rpc/clock.ts'
import type { InterceptedCall, Rejection } from '../../src/rpc/grpc/interceptor.ts'
import { Code } from '../../src/rpc/grpc/status.ts'
import { askAsync } from '../../src/runtime/index.ts'
import type { Shard } from '../../src/runtime/shard.ts'
import type { Violation } from '../engine/report.ts'
import type { RandomStream } from '../engine/world/random.ts'
import type { World } from '../engine/world/world.ts'
import { type AccessCall, type ChangeCall, checkAuthHistory } from './checkers/history.ts'
import { KEYS, type Login, type Request } from './checkers/model.ts'

const CALLS = 1500
const THINK_TIME_US = [0, 32_000] as const
const CALLS_PER_CHANGE = 8
const TIMEOUT_MS = 3000
const USERS = ['ada', 'bob']
const ROLES = ['r1', 'r2']
const RECENT_TOKENS = 8
const METHODS = { read: 'Range', write: 'DeleteRange', root: 'Compact' }

interface Endpoint extends EtcdAuth {
  readonly joinedUs: number
  /** The revision that a read of Chainfire sees, or undefined if it fails. */
  read(serializable: boolean): Promise<number | undefined>
}

export class EtcdAuthWorkload {
  readonly #world: World
  readonly #random: RandomStream
  readonly #initialNodes: number
  /** Their calls never return if the shard dies. */
  readonly #endpoints = new Map<Shard, Endpoint>()
  readonly #joinedUs = new Map<string, number>()
  readonly #changes: ChangeCall[] = []
  readonly #accesses: AccessCall[] = []
  readonly #tokens: { readonly token: string; readonly login: Login }[] = []
  /** The state that a change read last. */
  #seen: AuthState = INITIAL_STATE
  #calls = 0

  constructor(world: World, initialNodes: number) {
    this.#initialNodes = initialNodes
    this.#world = world
    this.#random = world.randomness.stream('etcd-auth', '')
  }

  start(): void {
    if (this.finished) return
    const { scheduler, microtasks } = this.#world
    const delayUs = this.#random.between(...THINK_TIME_US)
    scheduler.after(delayUs, { node: 'operator', kind: 'etcd-auth' }, () => this.start())
    const endpoint = this.#pickEndpoint()
    if (endpoint === undefined) return
    microtasks.requestDrain()
    if (this.#calls++ % CALLS_PER_CHANGE === 0) void this.#change(endpoint)
    else void this.#access(endpoint)
  }

  get finished(): boolean {
    return this.#calls >= CALLS
  }

  stop(): void {
    this.#calls = CALLS
  }

  unmet(): readonly string[] {
    return []
  }

  check(): Violation[] {
    return checkAuthHistory(this.#changes, this.#accesses)
  }

  async #change({ store, read }: Endpoint): Promise<void> {
    const change = this.#randomChange()
    const call: ChangeCall = { client: 'admin', invokeUs: this.#nowUs, change, reads: [] }
    this.#changes.push(call)
    const onRead = (state: AuthState): undefined => {
      call.reads.push({ state, atUs: this.#nowUs })
      this.#seen = state
    }
    this.#end(call, await store.change(change, onRead))
    if (change.op === 'enable') call.revision = await read(false)
  }

  async #access({ gate, tokens, read, joinedUs }: Endpoint): Promise<void> {
    const random = this.#random
    const { users, epoch } = this.#seen
    if (users.length > 0 && random.below(4) === 0) {
      const user = random.pick(users)
      const login = { user: user.name, salt: String(user.password?.salt), epoch }
      this.#tokens.push({ token: tokens.issue(new AccessTable(this.#seen), user), login })
    }
    const { token, login } = random.pick([undefined, ...this.#tokens.slice(-RECENT_TOKENS)]) ?? {}
    const range = this.#randomRange()
    const request: Request = { access: random.pick(['read', 'write', 'root'] as const), ...range }
    const call: AccessCall = { client: 'user', invokeUs: this.#nowUs, login, request, joinedUs }
    this.#accesses.push(call)
    const intercepted: InterceptedCall = {
      method: { service: 'etcdserverpb.KV', name: METHODS[request.access] },
      fields: token === undefined ? {} : { token },
      peer: { address: '', certificate: undefined },
      caller: undefined,
    }
    const message = { key: keyBytes(range.key), rangeEnd: keyBytes(range.rangeEnd) }
    const rejection = await gate.admit(intercepted, message)
    if (rejection !== undefined || request.access !== 'read') return this.#end(call, rejection)
    const revision = await read(random.below(2) === 0)
    if (revision === undefined) return
    call.revision = revision
    this.#end(call, intercepted.checkResponse?.())
  }

  #end(call: ChangeCall | AccessCall, rejection: Rejection): void {
    call.returnUs = this.#nowUs
    if (rejection?.code === Code.UNAVAILABLE || rejection?.code === Code.RESOURCE_EXHAUSTED) return
    call.result = rejection?.message.replace('etcdserver: ', '') ?? 'allowed'
  }

  #randomChange(): ChangeCall['change'] {
    const random = this.#random
    const password = { salt: keyBytes(String(this.#calls)), hash: EMPTY }
    const root = this.#seen.users.find(({ name }) => name === 'root')
    if (root === undefined) return { op: 'add-user', user: 'root', password }
    if (!root.roles.includes('root')) return { op: 'grant-role', user: 'root', role: 'root' }
    if (random.below(this.#seen.mode === 'disabled' ? 5 : 30) === 0) return { op: 'enable' }
    if (random.below(40) === 0) return { op: 'disable' }
    const user = random.below(10) === 0 ? 'root' : random.pick(USERS)
    const role = random.below(10) === 0 ? 'root' : random.pick(ROLES)
    const type = random.pick(['read', 'write', 'readwrite'] as const)
    const range = this.#randomRange()
    const granting: ChangeCall['change'][] = [
      { op: 'add-user', user, password },
      { op: 'add-role', role },
      { op: 'grant-role', user, role },
      { op: 'grant-permission', role, permission: { ...range, type } },
    ]
    const revoking: ChangeCall['change'][] = [
      { op: 'delete-user', user },
      { op: 'change-password', user, password },
      { op: 'delete-role', role },
      { op: 'revoke-role', user, role },
      { op: 'revoke-permission', role, range },
    ]
    return random.pick(random.below(4) === 0 ? revoking : granting)
  }

  #randomRange(): KeyRange {
    const key = this.#random.pick(KEYS)
    return { key, rangeEnd: this.#random.pick(['', '\0', ...KEYS.filter((end) => end > key)]) }
  }

  get #nowUs(): number {
    return this.#world.scheduler.nowUs
  }

  #pickEndpoint(): Endpoint | undefined {
    const node = this.#random.pick(this.#world.nodes)
    const { workers, clock } = node.setup
    const shard = node.shards[workers === 0 ? 0 : this.#random.between(1, workers)]
    if (!node.up || node.paused || shard === undefined || node.files.roster === undefined)
      return undefined
    if (this.#endpoints.has(shard)) return this.#endpoints.get(shard)
    const external = this.#world.microtasks.wrap(shard.external)
    const group = groupActor.ref(nodeName(node.name), CHAINFIRE)
    const read = async (serializable: boolean) => {
      const request = { ...rangeOf('etcd-auth'), serializable }
      const answer = await askAsync(external, group, { kind: 'range', request }, TIMEOUT_MS)
      return answer.ok ? answer.value.header.revision : undefined
    }
    const auth = createEtcdAuth(external, {
      marker: node.authMarker,
      node: nodeName(node.name),
      roster: () => node.files.roster,
      timeoutMs: TIMEOUT_MS,
      secrets: ['the secret of a run'],
      hasher: { hash: () => undefined },
      baseGate: OPEN_GATE,
      namesUser: () => false,
      isRemote: () => false,
      // Tokens do not expire, whatever happens to the date.
      clock: { ...SERVER_CLOCK, monotonicMs: () => clock.monotonicMs(), wallMs: () => 0 },
      randomBytes: (length) => new Uint8Array(length),
      meter: NOOP_METER,
    })
    const isInitialMember = this.#world.nodes.indexOf(node) < this.#initialNodes
    const joinedUs = isInitialMember ? 0 : (this.#joinedUs.get(node.name) ?? this.#nowUs)
    this.#joinedUs.set(node.name, joinedUs)
    const endpoint = { ...auth, read, joinedUs }
    this.#endpoints.set(shard, endpoint)
    return endpoint
  }
}
