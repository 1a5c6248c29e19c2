/**
 * The client port of one simulated shard. It is assembled by the code that assembles a real one,
 * and so has the real codecs, gate, validation and handlers, and one lasting router for each
 * service. Only the listener, TLS and HTTP/2 are missing. `channel.ts` takes their place.
 */

import { hash } from 'node:crypto'
import { GROUP_LIMITS } from '../../src/actors/options.ts'
import type { Gate } from '../../src/api/access/gate.ts'
import { OPEN_GATE } from '../../src/api/access/gate.ts'
import { NodeActivity } from '../../src/api/backup/activity.ts'
import { createEtcdAuth } from '../../src/api/chainfire/auth/components.ts'
import { ChainfireHandlers } from '../../src/api/chainfire/handlers.ts'
import { flareHandlers } from '../../src/api/flaredb/handlers.ts'
import { type IamHandlerDeps, IamHandlers, type IamSettings } from '../../src/api/iam/handlers.ts'
import { type ClientLimits, ETCD_LIMITS } from '../../src/api/limits.ts'
import { InviteStore } from '../../src/api/membership/invite-store.ts'
import { RecordStore } from '../../src/api/records/record-store.ts'
import { assembleClientPort } from '../../src/api/server.ts'
import { gateOf } from '../../src/api/service.ts'
import { type Log, NOOP_LOG, NOOP_METER } from '../../src/base/ports.ts'
import { groupRouter, routerTimeoutMs } from '../../src/node/routers.ts'
import type { ServerClock } from '../../src/rpc/clock.ts'
import type { GrpcServer } from '../../src/rpc/grpc/server.ts'
import { Code, Status } from '../../src/rpc/grpc/status.ts'
import type { ExternalCaller } from '../../src/runtime/index.ts'
import { flareRouter } from '../../src/services/flaredb/router.ts'
import { EPOCH_MS } from '../engine/world/clock.ts'
import type { RunningShard, World } from '../engine/world/world.ts'
import { GROUP, GROUPS } from '../engine/world/world.ts'

/** What a suite may set on all servers of a run. */
export interface ServerSettings {
  readonly limits?: Partial<ClientLimits>
  readonly access?: Partial<IamSettings>
  /** Fetches the keys of an external issuer of tokens. By default there is none. */
  readonly fetch?: IamHandlerDeps['fetch']
  /**
   * Adds faults between FlareDB's router and the actors. `crash` ends the server, as if its thread
   * had died.
   */
  flareCaller?(external: ExternalCaller, crash: () => void): ExternalCaller
}

export const DEFAULT_ACCESS: IamSettings = {
  maxStalenessMs: 5000,
  callsPerSecond: 0,
  tokens: { issuer: 'urn:plasma:sim', trustDomain: undefined, secrets: ['the secret of a run'] },
  audit: { allowsEvery: 3, whenFull: 'drop-allows', capacity: 60 },
}

const STARTING_US = 10_000_000

export const endpointOf = (node: string): string => `${node}:2379`
export const nodeAt = (endpoint: string): string => endpoint.slice(0, endpoint.indexOf(':'))

/** Stands in for the real hash, which needs a thread pool and is slow on purpose. */
export const hashPassword = (password: string, salt: Uint8Array): Uint8Array =>
  hash('sha256', `${salt.join()} ${password}`, 'buffer')

export class Server {
  readonly shard: RunningShard
  readonly grpc: GrpcServer
  readonly clock: ServerClock
  readonly access: IamHandlers
  /** Each is called once, when the server ends. Connections use this to break their calls. */
  readonly closeListeners = new Set<() => void>()
  readonly #world: World
  #isClosed = false

  /** `name` is unique in the run, and selects the server's random numbers. */
  constructor(
    world: World,
    shard: RunningShard,
    name: string,
    settings: ServerSettings,
    crash: () => void,
  ) {
    const { node, options: tree } = shard
    const { roster } = shard.deps
    const lasting = world.microtasks.wrap(shard.shard.external)
    const external = this.#untilClosed(lasting)
    const random = world.randomness.stream('server', name)
    const clock = clockOf(shard, external)
    const randomBytes = (length: number) => Uint8Array.from({ length }, () => random.below(256))
    const common = { node: tree.node, external, roster, timeoutMs: routerTimeoutMs(tree) }
    const telemetry = { meter: NOOP_METER, log: this.#logOf(node.name) }
    this.#world = world
    this.shard = shard
    this.clock = clock

    const access = { ...DEFAULT_ACCESS, ...settings.access }
    const { fetch = () => Promise.reject(new Error('the run has no external issuer')) } = settings
    const isEnforced = tree.audit !== undefined
    const records = new RecordStore(external, common)
    const deps = { ...common, ...telemetry, clock, randomBytes }
    this.access = new IamHandlers({ ...deps, fetch, records, isEnforced, settings: access })
    const chainfire = new ChainfireHandlers({
      ...{ ...deps, random },
      chainfire: groupRouter({ tree }, shard.number, external, GROUP),
      clusterId: () => BigInt(`0x${roster()?.clusterId ?? 0}`),
      tokens: isEnforced ? this.access.tokens : undefined,
      createAuth: (rules, baseGate) =>
        createEtcdAuth(external, {
          ...{ ...deps, rules, baseGate },
          // The wall clocks of simulated nodes can be further apart than a token lives.
          clock: { ...clock, wallMs: () => EPOCH_MS + world.scheduler.nowUs / 1000 },
          secrets: access.tokens.secrets,
          marker: node.authMarker,
          hasher: { hash: async (_, password, salt) => hashPassword(password, salt) },
          namesUser: () => false,
          isRemote: ({ address }) => address !== '127.0.0.1',
        }),
    })
    // A router that gave up sooner than locks expire would never send a commit after its rollback,
    // as real ones do.
    const limits = { ...tree.limits, requestTimeoutMs: GROUP_LIMITS.requestTimeoutMs }
    const flare = flareHandlers({
      ...deps,
      router: flareRouter(
        { tree: { ...tree, limits } },
        this.#untilClosed(settings.flareCaller?.(lasting, crash) ?? lasting),
        shard.deps,
      ),
      isEnabled: tree.flare !== undefined,
      minFreeBytes: () => limits.minFreeBytes,
    })

    const handlers = [chainfire, flare, this.access]
    const gate = gateOf(handlers, OPEN_GATE)
    const administration = { ...deps, audit: isEnforced ? records : undefined }
    const { server, served } = assembleClientPort(
      {
        ...deps,
        gate: isEnforced ? this.#checked(gate) : gate,
        limits: { ...ETCD_LIMITS, slowMs: 0, ...settings.limits },
        membership: {
          ...administration,
          mainGroup: GROUP,
          stores: flare.stores,
          invites: new InviteStore(records),
          records,
          wallMs: () => clock.wallMs(),
          autoCompaction: () => true,
          clientUrlOf: (name) => `http://${endpointOf(name)}`,
          ticketContacts: () => ({ keys: [], addresses: [], warnings: [] }),
        },
        backup: {
          ...administration,
          ...{
            clusterName: 'sim',
            plasmaVersion: node.release,
            settings: node.setup.config.settings,
          },
          groups: GROUPS,
          sections: flare.backup ? [flare.backup] : [],
          diskVersion: () => node.versions.disk,
          activity: new NodeActivity(NodeActivity.counters(0), 0),
        },
      },
      handlers,
    )
    this.grpc = server
    this.run(() => {
      for (const each of served) each.start?.()
    })
    this.closeListeners.add(
      world.microtasks.draining(() => {
        for (const each of served) each.stop?.()
      }),
    )
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /**
   * Runs a task on the server's thread: now, or when its paused process resumes. A closed server
   * drops the task.
   */
  run(task: () => void): void {
    this.shard.node.run(() => {
      if (this.#isClosed) return
      this.#world.microtasks.requestDrain()
      task()
    })
  }

  close(): void {
    this.#isClosed = true
    for (const listener of [...this.closeListeners].reverse()) listener()
  }

  /**
   * A server may crash while its shard goes on. It must then fall silent, as if its thread had
   * died.
   */
  #untilClosed(external: ExternalCaller): ExternalCaller {
    return {
      ...external,
      ask: (to, message, timeoutMs, onResult) => {
        if (!this.#isClosed)
          external.ask(to, message, timeoutMs, (result) => this.#isClosed || onResult(result))
      },
      after: (afterMs, callback) => external.after(afterMs, () => this.#isClosed || callback()),
    }
  }

  /**
   * Adds the check that a starting node lets a call wait. A client of etcd would not try another
   * node after a refusal.
   */
  #checked(gate: Gate): Gate {
    const { scheduler } = this.#world
    const startUs = scheduler.nowUs
    const admit: Gate['admit'] = (call, request) => {
      const rejection = gate.admit(call, request)
      const isStarting =
        scheduler.nowUs - startUs < STARTING_US && !Number.isFinite(this.access.policy.ageMs)
      if (isStarting && rejection instanceof Status && rejection.code === Code.UNAVAILABLE)
        this.#world.reportViolation(
          'starting',
          `${this.shard.node.name} refused ${call.method.name} while it was starting: ${rejection.message}`,
        )
      return rejection
    }
    return Object.create(gate, { admit: { value: admit } })
  }

  /**
   * A real node would only log a handler's exception, and the client would see one more failed
   * call.
   */
  #logOf(node: string): Log {
    return {
      ...NOOP_LOG,
      error: (fields, message) => {
        const { error } = fields as { error?: unknown }
        const text = error instanceof Error ? error.stack : error
        if (!this.#isClosed) this.#world.reportViolation('thrown', `${node}: ${message}: ${text}`)
      },
    }
  }
}

/** The timers are those of the shard, so they drift, pause and die with it. */
function clockOf({ node }: RunningShard, external: ExternalCaller): ServerClock {
  const { clock } = node.setup
  return {
    monotonicMs: () => clock.monotonicMs(),
    wallMs: () => clock.wallMs(),
    after(ms, callback) {
      let isCancelled = false
      external.after(ms, () => isCancelled || callback())
      return () => {
        isCancelled = true
      }
    },
    nextTurn: () => new Promise((resolve) => external.after(0, resolve)),
  }
}
