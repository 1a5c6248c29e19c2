/**
 * A schedule describes one run: the cluster, the workload and a timeline of faults. It is generated
 * from a seed or parsed from YAML. Times are microseconds of virtual time since the start of the
 * run.
 */

import { parseLabel, zoneOf } from '../../../src/core/membership/failure-domains.ts'
import type { Role } from '../../../src/core/membership/roster.ts'
import type { ShardLayout } from '../../../src/runtime/index.ts'
import type { ConfiguredNode } from '../configured-node.ts'

/** The description of one run: its seed, cluster, workload and timeline of faults. */
export interface Schedule {
  readonly name: string
  readonly seed: number
  readonly cluster: ClusterSpec
  readonly clocks: Readonly<Record<string, { readonly skewMs: number; readonly driftPpm: number }>>
  /** If several entries apply to a link, the last one counts. */
  readonly network?: readonly NetworkPath[]
  readonly workload: WorkloadSpec
  readonly timeline: readonly Step[]
  readonly expect: Expectations
}

/** The lasting properties of some links, in both directions. */
export interface NetworkPath {
  /** The two ends, as node names, labels or `all`. Default: any two nodes in different zones. */
  readonly between?: readonly string[]
  /** The range of the one-way latency, which is added to that of a local network. */
  readonly latencyUs: readonly [low: number, high: number]
  /** The share of frames that must be sent again, in parts per million. */
  readonly lossPpm: number
}

export interface Bounds {
  readonly min?: number
  readonly max?: number
}

/** Limits on what the clients experience. Exceeding one is a violation. */
export interface ServiceLimits {
  /** The longest time in which calls were waiting or failing and no write succeeded. */
  readonly outageUs?: Bounds
  /** The share of calls that succeed, in parts per million. */
  readonly successPpm?: Bounds
  /** Upper bounds on the duration of calls. */
  readonly latencyUs?: {
    readonly p50?: number
    readonly p90?: number
    readonly p99?: number
    readonly max?: number
  }
  readonly leaderChanges?: Bounds
}

/** Later than the end of any run: 24 hours. */
export const END_OF_TIME_US = 86_400_000_000

export interface ServiceWindow extends ServiceLimits {
  readonly fromUs: number
  readonly toUs: number
  /** The calls to these nodes do not count. */
  readonly except?: readonly string[] | undefined
}

/** The limits at this level apply to the whole run. */
export interface Expectations extends ServiceLimits {
  /** Coverage marks that the run must reach. */
  readonly marks: readonly string[]
  /**
   * Whether every step must take effect. The run then lasts until the last timed step has ended.
   * Generated steps are only attempts: their node may be down, or their mark never reached.
   */
  readonly allSteps: boolean
  readonly windows: readonly ServiceWindow[]
}

export const NO_EXPECTATIONS: Expectations = { marks: [], allSteps: false, windows: [] }

export const layoutOf = ({ cluster, workload }: Schedule): ShardLayout => ({
  workers: cluster.shards,
  userThreads: cluster.userThreads ?? (workload.actors ? 1 : 0),
})

export interface ClusterSpec {
  /**
   * The directory of node configs that describes the cluster. The parser makes the path absolute.
   */
  readonly config?: string
  /**
   * With `config`: the files of durable actors that are deployed, besides those that the configs
   * list.
   */
  readonly actors?: readonly string[]
  /**
   * The nodes that the parser has read from `config`. They determine `nodes`, `joiningNodes` and
   * `flare`.
   */
  readonly configured?: readonly ConfiguredNode[]
  /** Number of initial members, named n1, n2 and so on. With 0, a user's actors run on a model. */
  readonly nodes: number
  /** Number of nodes that `join` steps can add. Their names continue the sequence. */
  readonly joiningNodes: number
  /** For runtime actors: the zones, which n1, n2 and so on are given in turn. */
  readonly zones?: readonly string[] | undefined
  /** Worker shards per node. With 0, the main shard does their work. */
  readonly shards: number
  /** User threads per node. Default: 1 if the workload has actors, and otherwise none. */
  readonly userThreads?: number | undefined
  /** In `adversarial` mode, frames on the Raft lane can be dropped and reordered. */
  readonly fidelity: 'faithful' | 'adversarial'
  /** Entries between log compactions. Small values force followers to catch up by snapshot. */
  readonly compactEntries: number
  /** Entries that compaction retains for slow followers. */
  readonly keepEntries: number
  /** Whether messages within a shard are frozen or passed through the codec. */
  readonly messages: 'freeze' | 'encode'
  /** Runs FlareDB instead of Chainfire. */
  readonly flare: FlareSpec | undefined
  /** Runs IAM, with an audit log on each node and its records in the system group. */
  readonly iam: boolean
}

/**
 * FlareDB settings, scaled down so that a short run reaches states that take real clusters days.
 */
export interface FlareSpec {
  /** Approximate size at which a region splits. */
  readonly splitBytes: number
  /** A store's replicas are replaced after it has missed heartbeats for this long. */
  readonly deadMs: number
  /** Superseded versions are garbage-collected after this long. */
  readonly keepVersionsMs: number
  /** How far ahead the oracle reserves timestamps. */
  readonly windowMs: number
  /** Raft rejects proposals while this many bytes are not committed. */
  readonly uncommittedBytes?: number
  /**
   * How often the safe point of garbage collection advances. Default: once a minute, as on real
   * nodes.
   */
  readonly collectEveryMs?: number | undefined
  /**
   * The most rows that one read of a disk returns. With few, a scan takes many reads, between which
   * the rows can change. Default: 16.
   */
  readonly pageRows?: number | undefined
  /** How many clients' sessions a region remembers. Default: 1024, as on real nodes. */
  readonly sessions?: number | undefined
  /** Whether small adjacent regions merge automatically. */
  readonly merge: boolean
  /**
   * How long an eventual namespace keeps tombstones. Its sweeps of expired keys are scaled down
   * with it. Default: a day.
   */
  readonly tombstonesMs?: number | undefined
  /** As in a config file. By default 3, so that five nodes have room to move replicas. */
  readonly replicas?: number | 'auto' | undefined
  /**
   * The zone and rack of n1, n2 and so on, such as `a/1`. With them, the run ends by checking
   * placement and fault tolerance.
   */
  readonly locations?: readonly string[] | undefined
  /** As `cluster.leaderZone` in a config file. */
  readonly leaderZone?: string | undefined
}

/** Delays a share of some operations, in parts per million, by a time within a range. */
export interface Delay {
  readonly ppm: number
  readonly byUs: readonly [low: number, high: number]
}

/**
 * `binary` keys have the bytes 0 and 255, and are prefixes of each other. `long` keys are binary
 * too, and some have the greatest length that the service accepts.
 */
export const KEY_SHAPES = ['text', 'binary', 'long'] as const

export interface WorkloadSpec {
  readonly clients: number
  readonly watchers: number
  readonly keys: number
  readonly operations: number
  /** Approximate think time between a response and the client's next call. */
  readonly thinkTimeUs: number
  /** The most calls that each client has in flight. Default: 1. */
  readonly inFlight?: number
  /** What the clients' keys look like. Default: `text`. */
  readonly keyShape?: (typeof KEY_SHAPES)[number]
  /** The mean time for which a user's handler occupies its thread. */
  readonly handlerTimeUs?: number
  /** This many of the clients of the `actors` suite only make queries. */
  readonly readers?: number
  /** Minimum size of the values that Chainfire clients write. */
  readonly valueBytes: number
  /** If true, the clients call durable actors instead of Chainfire. */
  readonly actors?: boolean
  /**
   * If true, the actors and the workload are a user's, so no built-in suite may run the schedule.
   */
  readonly custom?: boolean
  /** With `custom`: the nodes run the user's runtime actors instead of Plasma's services. */
  readonly runtime?: boolean
  /** With `custom`: they are those of the `realtime` suite. */
  readonly realtime?: boolean
  /** Likewise, of the `calls` suite. */
  readonly calls?: boolean
  /** Likewise, of the `workflows` suite. */
  readonly workflows?: boolean
  /** Likewise, of the `workers` suite. */
  readonly workers?: boolean
  /** Likewise, of the `expiry` suite. */
  readonly expiry?: boolean
  /** Likewise, of the `lifetime` suite. */
  readonly lifetime?: boolean
  /** The call of `simulate` that saved the schedule. */
  readonly test?: string
  /** The kinds of faults that may strike a user's calls, messages, timers and effects. */
  readonly faults?: readonly ActorFault[]
  /**
   * If set, these are the only operations and such faults of a user's simulation. See
   * `RunReport.choices`.
   */
  readonly only?: readonly string[]
  /** When a user's old and new code run side by side, from the start of the workload. */
  readonly upgradeUs?: readonly [low: number, high: number]
  /** If set, the workload ends at this time instead of after `operations`. */
  readonly durationUs?: number
  /** The range of the TTLs that Chainfire clients request. The default is 2 s to 8 s. */
  readonly leaseTtlUs?: readonly [low: number, high: number]
  /** If set, another client loads this many keys, and then makes requests that cover them all. */
  readonly largeKeys?: number
  /** With `cluster.config`: this many clients load FlareDB, as the suite `load` describes. */
  readonly loaders?: number
  /** If true, IAM's clients mostly change and query the policy. */
  readonly tenants?: boolean
  /** If true, an operator keeps reserving and cancelling places in the roster. */
  readonly reservations?: boolean
  /** If true, further clients compete for a lock and in an election. */
  readonly locks?: boolean
  /** If true, etcd's users and roles change, and decide access, alongside Chainfire's clients. */
  readonly etcdAuth?: boolean
  /**
   * If true, the nodes have small limits on Chainfire's requests, responses, watchers and waiting
   * calls.
   */
  readonly tightLimits?: boolean
  /** If true, an operator uses the Maintenance API, and one member's data is altered at the end. */
  readonly maintenance?: boolean
  /** Chainfire's quota. It needs `maintenance`, whose operator frees space. */
  readonly quotaBytes?: number
  /** If true, tickets are created, redeemed and revoked alongside Chainfire's clients. */
  readonly tickets?: boolean
  /** If true, backups of Chainfire are read alongside its clients. */
  readonly backups?: boolean
  /** If true, Chainfire imports a random history instead of serving clients. */
  readonly import?: boolean
  /**
   * If set, a Chainfire run ends with the loss of all nodes, and a new cluster that is made in this
   * way.
   */
  readonly disaster?: 'restore' | 'forced-recovery'
  /** Ends the workload early at this coverage mark. */
  readonly until?: MarkTrigger
  /** If set, FlareDB clients choose only among these operations, with equal probability. */
  readonly mix?: readonly FlareOperation[]
  /** What happens to FlareDB's regions and namespaces while the clients make their calls. */
  readonly background?: readonly FlareBackground[]
  /**
   * If set, FlareDB's routers delay this share of their requests to regions by a time within the
   * range.
   */
  readonly late?: Delay
  /**
   * The share of those requests, in parts per million, instead of which the router's thread
   * crashes.
   */
  readonly routerCrashPpm?: number
}

/** The faults that strike only what `browser()` does. */
export const SOCKET_FAULTS = ['drop-sockets', 'half-close-sockets', 'lose-broadcasts'] as const

/** The faults that need no nodes. */
export const ACTOR_FAULTS = [
  'lose-calls',
  'pause-clients',
  'crash-clients',
  'delay-messages',
  'delay-timers',
  'race-timers',
  'delay-effects',
  'repeat-effects',
  'lose-results',
  'reconnect-subscribers',
  'evict-actors',
  ...SOCKET_FAULTS,
] as const
export type ActorFault = (typeof ACTOR_FAULTS)[number]

/** `sim/flaredb/workload/operations.ts` defines them. */
export const FLARE_OPERATION_NAMES = [
  ...(['put', 'delete', 'compare-and-set', 'batch', 'delete-range'] as const),
  ...(['get', 'get-past', 'scan', 'scan-past', 'checksum', 'timestamps', 'watch'] as const),
  ...([
    'transact',
    'transfer',
    'append',
    'lock-keys',
    'give-up',
    'commit-repeatedly',
    'burst',
    'race',
  ] as const),
  ...(['eventual-write', 'eventual-read', 'eventual-delete-range'] as const),
  ...(['largest-value', 'invalid', 'inspect', 'reconnect'] as const),
] as const
export type FlareOperation = (typeof FLARE_OPERATION_NAMES)[number]

/** docs/reference/simulator.md describes each kind of background work. */
export const FLARE_BACKGROUNDS = [
  ...(['regions', 'stale-requests', 'feeds', 'quotas', 'backups', 'limits'] as const),
  ...(['second-namespace', 'eventual', 'modes', 'drops', 'restore', 'forced-recovery'] as const),
] as const
export type FlareBackground = (typeof FLARE_BACKGROUNDS)[number]

/** The n-th occurrence of a coverage mark such as `region.sealed`, counted from 1. */
export interface MarkTrigger {
  readonly mark: string
  readonly occurrence: number
}

/**
 * Roles are resolved when a step fires. `trigger` is the node whose coverage mark triggered the
 * step, and `rest` is every node that the step does not name otherwise.
 */
export const ROLES = [
  'leader',
  'follower',
  'region-leader',
  'random',
  'minority',
  'majority',
  'all',
  'rest',
  'trigger',
] as const

/** A node name, a role or a label such as `zone=a`, or a list of them. */
export type Target = string | readonly string[]

export interface Step {
  /** Relative to the start of the run, or to the trigger if `on` is set. */
  readonly atUs: number
  readonly on?: MarkTrigger
  /** Duration of a lasting fault. */
  readonly forUs: number
  readonly fault: Fault
  /** `file:line`, for reports. Set only if `expect.allSteps` is. */
  readonly location?: string
}

/**
 * The stage of a write batch at which a crash happens. `durable` means just after it became
 * durable.
 */
export const PERSIST_POINTS = ['now', 'queued', 'in-flight', 'durable'] as const
export type PersistPoint = (typeof PERSIST_POINTS)[number]

export const MEMBER_ROLES = ['voter', 'learner', 'store'] as const

/** Membership changes that the cluster must refuse in any state. */
export const INVALID_CHANGES = [
  'remove-unknown',
  'promote-store',
  'join-taken-name',
  'join-removed-key',
] as const

/** Administrative actions on a region. */
export const REGION_ACTIONS = ['split', 'transfer', 'move', 'merge'] as const
export const STORE_STATES = ['up', 'draining'] as const

export const DISK_PARTS = ['log', 'data'] as const
export const DAMAGES = ['flip', 'truncate'] as const

/** Operator mistakes when starting a process under an existing node's name. */
export const MISTAKES = [
  'copied-config',
  'copied-directory',
  'old-directory',
  'foreign-directory',
  'edited-members',
  'other-settings',
] as const
export type Mistake = (typeof MISTAKES)[number]

export type Fault =
  | {
      readonly kind: 'crash'
      readonly node: Target
      readonly point: PersistPoint
      readonly restartUs: number
    }
  | {
      readonly kind: 'crash-shard'
      readonly node: Target
      readonly shard: number
      readonly point: PersistPoint
    }
  | {
      readonly kind: 'throw'
      readonly node: Target
      readonly actor: string
      readonly point: PersistPoint
    }
  | { readonly kind: 'stop'; readonly node: Target; readonly restartUs: number }
  | {
      readonly kind: 'change-shards'
      readonly node: Target
      readonly shards: number
      readonly restartUs: number
    }
  | { readonly kind: 'pause'; readonly node: Target }
  | {
      readonly kind: 'partition'
      readonly from: Target
      readonly to: Target
      readonly oneWay: boolean
      /** Only the direct paths are cut, so another node may relay the links. */
      readonly relays?: boolean
      /** The links stay up, and lose their frames on the Raft lane. */
      readonly lossy?: boolean
    }
  /** Two of the named nodes stay connected only if they share a group. Others keep all links. */
  | { readonly kind: 'partition'; readonly groups: readonly Target[] }
  | {
      readonly kind: 'flap'
      readonly from: Target
      readonly to: Target
      readonly upUs: number
      readonly downUs: number
    }
  | { readonly kind: 'disconnect'; readonly from: Target; readonly to: Target }
  /** Adds latency to both directions of these links. */
  | {
      readonly kind: 'slow-link'
      readonly from: Target
      readonly to: Target
      readonly latencyUs: readonly [low: number, high: number]
    }
  /** Degrades all links with loss, reordering and latency. */
  | {
      readonly kind: 'degrade-network'
      readonly dropPpm: number
      readonly reorderPpm: number
      readonly latencyUs: readonly [low: number, high: number]
    }
  | {
      readonly kind: 'clock'
      readonly node: Target
      readonly jumpMs: number
      readonly driftPpm: number
    }
  | {
      readonly kind: 'slow-disk'
      readonly node: Target
      readonly syncUs: readonly [low: number, high: number]
    }
  /** Background reads return late, with the state at their start. */
  | ({ readonly kind: 'slow-reads'; readonly node: Target } & Delay)
  /** The store compacts only this many bytes of new rows per second. */
  | {
      readonly kind: 'slow-compaction'
      readonly node: Target
      readonly bytesPerSecond: number
      readonly backlogBytes?: number
    }
  | { readonly kind: 'stall-disk'; readonly node: Target }
  | { readonly kind: 'full-disk'; readonly node: Target; readonly freeBytes: number }
  /** Cuts the node's power, and damages durable bytes of its Raft log or of its data rows. */
  | {
      readonly kind: 'corrupt-disk'
      readonly node: Target
      readonly part: (typeof DISK_PARTS)[number]
      readonly damage: (typeof DAMAGES)[number]
      readonly restartUs: number
    }
  | {
      readonly kind: 'wipe'
      readonly node: Target
      readonly restartUs: number
      readonly rejoin: boolean
    }
  /** Transfers the leadership of the group under test. */
  | { readonly kind: 'transfer'; readonly node: Target }
  | { readonly kind: 'misconfigure'; readonly node: Target; readonly mistake: Mistake }
  /**
   * Loses a share of the requests and replies between clients and nodes. A lost reply breaks its
   * stream.
   */
  | { readonly kind: 'lose-calls'; readonly requestPpm: number; readonly replyPpm: number }
  /** Delays a share of the requests and replies between clients and nodes. */
  | ({ readonly kind: 'delay-calls' } & Delay)
  /**
   * Delivers a second copy of a share of the requests to another node, wherever the documents allow
   * a repeat.
   */
  | { readonly kind: 'repeat-calls'; readonly ppm: number }
  /** Calls FlareDB through a node at a fixed interval, without waiting for answers. */
  | {
      readonly kind: 'probe'
      readonly node: Target
      readonly calls: 'reads' | 'races' | 'hot-key' | 'eventual' | 'flurry'
      readonly intervalUs: number
    }
  /** Pauses the workload, so that groups become quiescent. */
  | { readonly kind: 'idle' }
  /**
   * Splits or merges a random FlareDB region, transfers its leadership or moves one of its
   * replicas.
   */
  | {
      readonly kind: 'region'
      readonly action: (typeof REGION_ACTIONS)[number]
      /** Chooses the region at that end of its namespace, instead of any. */
      readonly position?: 'first' | 'last'
      /** Maximum number of attempts while the request is rejected. */
      readonly tries: number
    }
  | {
      readonly kind: 'store'
      readonly node: string
      readonly state: (typeof STORE_STATES)[number]
    }
  | MemberChange
  | ScriptedCall
  /** Suspends a scripted client. It makes the calls that became due when it resumes. */
  | { readonly kind: 'pause-client'; readonly client: string }

export type FaultOf<K extends Fault['kind']> = Extract<Fault, { readonly kind: K }>

export type CallFault = FaultOf<'lose-calls' | 'delay-calls' | 'repeat-calls'>

/** The faults between clients and nodes that are in effect, by kind. */
export type CallFaults = { [K in CallFault['kind']]?: FaultOf<K> }

/**
 * `not-found`: the key or the lease does not exist. `unavailable`: the call failed or got no
 * response, so a write may still take effect. `refused`: a durable actor's handler threw.
 */
export const CALL_RESULTS = ['ok', 'not-found', 'compare-failed', 'refused', 'unavailable'] as const
export type CallResult = (typeof CALL_RESULTS)[number]

/** A call by a named client. A client makes one call at a time, and does not retry. */
export interface ScriptedCall {
  readonly kind: 'call'
  readonly client: string
  /** A name or a role of one node. */
  readonly node: string
  readonly request: ScriptedRequest
  /** The acceptable results. */
  readonly expect?: readonly CallResult[]
  /**
   * The value that a `get` must return if it finds the key, or the reply that an actor must give.
   */
  readonly returns?: unknown
  /** The service that gets a `get`, `put` or `delete`. Default: Chainfire. */
  readonly service?: 'chainfire' | 'flaredb'
}

export type ScriptedRequest = KeyRequest | ActorRequest

/** Calls a durable actor, or a runtime actor on the call's node. */
export interface ActorRequest {
  readonly kind: 'actor'
  readonly actorKind: string
  readonly key?: string
  readonly handler: string
  readonly input?: unknown
}

/** Leases have names. All clients of a schedule share them. */
export type KeyRequest =
  | ScriptedWrite
  | { readonly kind: 'get'; readonly key: string; readonly serializable: boolean }
  | {
      readonly kind: 'txn'
      readonly compare: readonly ScriptedCompare[]
      readonly success: readonly ScriptedWrite[]
      readonly failure: readonly ScriptedWrite[]
    }
  | { readonly kind: 'grant'; readonly lease: string; readonly ttlUs: number }
  | { readonly kind: 'keep-alive'; readonly lease: string }
  | { readonly kind: 'revoke'; readonly lease: string }

export type ScriptedWrite =
  | { readonly kind: 'put'; readonly key: string; readonly value: string; readonly lease?: string }
  | { readonly kind: 'delete'; readonly key: string }

/** Holds if the key meets every condition that is set. */
export interface ScriptedCompare {
  readonly key: string
  readonly exists?: boolean
  readonly value?: string
  readonly lease?: string
}

/** With `dead`, the node that is replaced or removed first loses power and never returns. */
export type MemberChange =
  | { readonly kind: 'join'; readonly node: string; readonly role: Role }
  | {
      readonly kind: 'install'
      readonly node: Target
      readonly release: 'old' | 'new'
      readonly restartUs: number
    }
  | { readonly kind: 'finalize' }
  | { readonly kind: 'promote'; readonly node: Target }
  | {
      readonly kind: 'remove'
      readonly node: Target
      readonly dead: boolean
      /** The node loses power for good as soon as the API would report its removal. */
      readonly stop: boolean
    }
  /** `by` is a new node. If it is undefined, the node is wiped and joins under its old name. */
  | {
      readonly kind: 'replace'
      readonly node: string
      readonly by?: string
      readonly dead: boolean
    }
  | { readonly kind: 'invalid-change'; readonly change: (typeof INVALID_CHANGES)[number] }

export const nodeNames = (cluster: ClusterSpec): string[] =>
  cluster.configured?.map(({ config }) => config.node) ??
  Array.from({ length: cluster.nodes + cluster.joiningNodes }, (_, i) => `n${i + 1}`)

/**
 * The most initial members, and the most nodes that can join. Only plain runtime actors can have
 * more than a few.
 */
export const MAX_NODES = { plain: { nodes: 100, joining: 100 }, other: { nodes: 9, joining: 6 } }

export const configuredNodeOf = (cluster: ClusterSpec, node: string) =>
  cluster.configured?.find(({ config }) => config.node === node)

export const configOf = (cluster: ClusterSpec, node: string) =>
  configuredNodeOf(cluster, node)?.config

/** Returns the zone and the rack of a node, as far as `locations` gives them. */
export const locationOf = (spec: FlareSpec | undefined, node: string): string[] =>
  spec?.locations?.[Number(node.slice(1)) - 1]?.split('/', 2) ?? []

/** Returns a node's labels, such as `zone=a`. */
export function labelsOf(cluster: ClusterSpec, node: string): readonly string[] {
  const { zones, flare } = cluster
  if (zones) return [`zone=${zones[(Number(node.slice(1)) - 1) % zones.length]}`]
  return (
    configOf(cluster, node)?.flare.labels ??
    locationOf(flare, node).map((value, level) => `${level === 0 ? 'zone' : 'rack'}=${value}`)
  )
}

export const zoneOfNode = (cluster: ClusterSpec, node: string): string | undefined =>
  zoneOf({ labels: labelsOf(cluster, node).map(parseLabel) })

/** Returns the node with this name, or the nodes with this label. */
export const nodesMatching = (cluster: ClusterSpec, word: string): string[] =>
  nodeNames(cluster).filter((node) => node === word || labelsOf(cluster, node).includes(word))

/** Returns the entry of `network` that applies to the link between two nodes. */
export function pathBetween({ cluster, network = [] }: Schedule, a: string, b: string) {
  const isEnd = (node: string, end = '') =>
    end === node || end === 'all' || labelsOf(cluster, node).includes(end)
  return network.findLast(({ between }) => {
    if (between === undefined) return zoneOfNode(cluster, a) !== zoneOfNode(cluster, b)
    const [one, other] = between
    return (isEnd(a, one) && isEnd(b, other)) || (isEnd(a, other) && isEnd(b, one))
  })
}

/**
 * Returns the longest election timeout of any node as a multiple of the default (1 s), rounded up.
 */
export const electionTimeoutFactor = ({ configured = [] }: ClusterSpec): number =>
  Math.max(
    1,
    ...configured.map(({ config: { raft } }) =>
      Math.ceil((raft.tickMs * raft.electionTicks) / 1000),
    ),
  )

/**
 * Whether the node exchanges UDP packets with its peers, which relaying needs. Plasma sends UDP
 * only over IPv4. A node that listens on `::` may have IPv4 too, but that is certain only if its
 * config names an IPv4 address.
 */
export function hasUdp(cluster: ClusterSpec, node: string): boolean {
  const { host = '', bootstrap = [] } = configOf(cluster, node)?.links ?? {}
  if (host === '::') return bootstrap.some((entry) => /^[\d.]+:\d+$/.test(entry))
  return !host.includes(':')
}
