/** The format of schedule files: keys, bounds, defaults and descriptions. `rules.ts` relates keys. */

import { z } from 'zod'
import {
  type Codec,
  choice,
  convert,
  DURATION,
  type Fields,
  flag,
  integer,
  type Kinds,
  list,
  mapping,
  type Options,
  optional,
  PERCENTAGE,
  PPM,
  reject,
  required,
  SIZE,
  text,
  withOneOf,
} from './fields.ts'
import {
  ACTOR_FAULTS,
  type Bounds,
  CALL_RESULTS,
  type CallResult,
  type ClusterSpec,
  DAMAGES,
  type Delay,
  DISK_PARTS,
  END_OF_TIME_US,
  type Expectations,
  type Fault,
  type FaultOf,
  FLARE_OPERATION_NAMES,
  type FlareSpec,
  INVALID_CHANGES,
  type MarkTrigger,
  MEMBER_ROLES,
  MISTAKES,
  PERSIST_POINTS,
  REGION_ACTIONS,
  ROLES,
  type Schedule,
  type ScriptedCall,
  type ScriptedCompare,
  type ScriptedRequest,
  type ScriptedWrite,
  type ServiceLimits,
  type ServiceWindow,
  STORE_STATES,
  type Target,
  type WorkloadSpec,
} from './schedule.ts'

const SECOND = 1_000_000
const HOUR = 3600 * SECOND
const YEAR_MS = 365 * 24 * 3_600_000

const time = DURATION.between(0, HOUR)
/** Shorter periods would flood the event queue. */
const period = DURATION.between(1000, HOUR)
const times = DURATION.range(0, HOUR)
const share = PERCENTAGE.between(0, 1_000_000)
const drift = PPM.between(-900_000, 900_000)
const name = text(100)

const milliseconds = (minMs: number, maxMs: number): Codec<number> =>
  convert(
    DURATION.between(minMs * 1000, maxMs * 1000, 1000),
    (us) => us / 1000,
    (ms) => ms * 1000,
  )
const clockOffset = milliseconds(-10 * YEAR_MS, 10 * YEAR_MS)

const flare = mapping<FlareSpec>({
  splitBytes: optional(
    'split-size',
    SIZE.between(1024, 2 ** 30),
    'Size at which a region splits',
    '6KiB',
  ),
  deadMs: optional(
    'store-down-time',
    milliseconds(3000, YEAR_MS),
    "Time after which a silent store's replicas are replaced",
    '30m',
  ),
  keepVersionsMs: optional('keep-versions', milliseconds(1000, YEAR_MS), 'GC life time', '10m'),
  windowMs: optional(
    'timestamp-window',
    milliseconds(100, 60_000),
    'How far ahead the oracle reserves timestamps',
    '3s',
  ),
  clusterTime: optional('cluster-time', flag, 'If false, each node uses its wall clock', true),
  merge: optional('merge', flag, 'Merges small regions automatically', false),
  tombstonesMs: optional(
    'keep-tombstones',
    milliseconds(0, YEAR_MS),
    'Adds an eventual namespace with this tombstone retention',
    '0s',
  ),
  modeChanges: optional(
    'mode-changes',
    flag,
    'Adds a namespace that keeps changing its mode',
    false,
  ),
  subscribers: optional('subscribers', integer(0, 16), 'Change feed subscribers', 0),
  replicas: optional(
    'replicas',
    z.union([z.literal('auto'), integer(1, 9)], {
      error: 'must be auto, or an integer from 1 to 9',
    }),
    'Replicas per region, or auto; by default 3',
  ),
  locations: optional(
    'locations',
    list(text(31)),
    'The zone and rack of n1, n2 and so on, such as a/1',
  ),
  leaderZone: optional('leader-zone', text(31), 'The zone in which all leaders should be'),
})

type ClusterKeys = Omit<ClusterSpec, 'keepEntries'> & { readonly keepEntries?: number | undefined }
const defaultKeepEntries = (spec: ClusterKeys): number => Math.floor(spec.compactEntries / 4)

const cluster = convert<ClusterKeys, ClusterSpec>(
  mapping<ClusterKeys>({
    nodes: optional('nodes', integer(0, 9), 'Initial members, named n1, n2 and so on', 3),
    joiningNodes: optional(
      'joining-nodes',
      integer(0, 6),
      'Further nodes, for join and replace',
      0,
    ),
    shards: optional('shards', integer(0, 4), 'Worker shards per node', 0),
    userThreads: optional(
      'user-threads',
      integer(1, 4),
      'User threads per node; by default 1 with actors',
    ),
    fidelity: optional(
      'fidelity',
      choice(['faithful', 'adversarial']),
      'Generated faults drop and reorder Raft frames only if adversarial',
      'faithful',
    ),
    compactEntries: optional(
      'compact-entries',
      integer(4, 1_000_000),
      'Entries between log compactions',
      1000,
    ),
    keepEntries: optional(
      'keep-entries',
      integer(0, 1_000_000),
      'Entries retained for slow followers; by default a quarter of compact-entries',
    ),
    messages: optional(
      'messages',
      choice(['freeze', 'encode']),
      'With encode, messages within a shard pass through the codec',
      'freeze',
    ),
    iam: optional('iam', flag, 'Runs IAM beside Chainfire', false),
    flare: optional('flare', flare, 'Runs FlareDB instead of Chainfire'),
  }),
  (spec) => ({
    ...spec,
    flare: spec.flare,
    keepEntries: spec.keepEntries ?? defaultKeepEntries(spec),
  }),
  (spec) =>
    spec.keepEntries === defaultKeepEntries(spec) ? { ...spec, keepEntries: undefined } : spec,
)

const clock = mapping<Schedule['clocks'][string]>({
  skewMs: optional('skew', clockOffset, 'Offset of the wall clock', '0s'),
  driftPpm: optional('drift', drift, 'Error of the rate', '0ppm'),
})

const markTrigger = mapping<MarkTrigger>({
  mark: required('mark', name, 'A coverage mark'),
  occurrence: optional('occurrence', integer(1, 1000), 'Counted from 1, over all nodes', 1),
})

const DELAY: Fields<Delay> = {
  ppm: optional('share', share, 'Share of the requests', '100%'),
  byUs: required('by', times, 'Delay'),
}

const workload = mapping<WorkloadSpec>({
  clients: optional('clients', integer(0, 64), 'Clients that make random calls', 6),
  actors: optional('actors', flag, 'The clients call durable actors instead of Chainfire'),
  custom: optional('custom', flag, "Only a user's simulation may run the schedule"),
  realtime: optional('realtime', flag, 'With custom: the simulation is the realtime suite'),
  calls: optional('calls', flag, 'With custom: the simulation is the calls suite'),
  workflows: optional('workflows', flag, 'With custom: the simulation is the workflows suite'),
  workers: optional('workers', flag, 'With custom: the simulation is the workers suite'),
  expiry: optional('expiry', flag, 'With custom: the simulation is the expiry suite'),
  lifetime: optional('lifetime', flag, 'With custom: the simulation is the lifetime suite'),
  test: optional('test', text(200), 'The call of simulate that PLASMA_SIM_SCHEDULE replays'),
  faults: optional(
    'faults',
    list(choice(ACTOR_FAULTS)),
    "What may strike a user's actors and clients",
  ),
  only: optional('only', list(name), "The operations and faults that are left of a user's run"),
  upgradeUs: optional('upgrade', times, "When a user's old and new code run side by side"),
  watchers: optional('watchers', integer(0, 64), 'Chainfire watchers', 2),
  keys: optional('keys', integer(1, 64), 'Number of keys, named k0, k1 and so on', 8),
  operations: optional('operations', integer(0, 1_000_000), 'Number of calls', 2000),
  durationUs: optional(
    'duration',
    time,
    'Ends the workload at this time, instead of after its operations',
  ),
  until: optional('until', markTrigger, 'Ends the workload early at a coverage mark'),
  thinkTimeUs: optional('think-time', time, "Approximate time between a client's calls", '30ms'),
  handlerTimeUs: optional('handler-time', time, "Mean time for which an actor's handler computes"),
  readers: optional('readers', integer(0, 64), 'The clients of actors that only make queries'),
  valueBytes: optional(
    'value-size',
    SIZE.between(0, 2 ** 16),
    "Minimum size of Chainfire's values",
    '0B',
  ),
  leaseTtlUs: optional(
    'lease-ttl',
    DURATION.range(SECOND, HOUR, SECOND),
    'TTLs of leases; by default 2s..8s',
  ),
  largeKeys: optional(
    'large-keys',
    integer(16, 100_000),
    'Another client loads this many keys, and then covers them all in single requests',
  ),
  randomRequests: optional(
    'random-requests',
    integer(1, 100_000),
    'Other FlareDB clients make this many requests with random options',
  ),
  tenants: optional(
    'tenants',
    flag,
    'With IAM, tenants change the policy, instead of the workloads of tokens and audit logs',
  ),
  reservations: optional(
    'reservations',
    flag,
    'An operator keeps reserving and cancelling places in the roster',
  ),
  locks: optional('locks', flag, 'With Chainfire, clients compete for a lock and in an election'),
  backups: optional('backups', flag, 'With Chainfire, backups are read slowly on all nodes'),
  import: optional('import', flag, 'Chainfire imports a random history instead of serving clients'),
  etcdAuth: optional('etcd-auth', flag, "With Chainfire, etcd's users and roles change"),
  maintenance: optional(
    'maintenance',
    flag,
    'With Chainfire, an operator uses alarms, hashes and defragmentation',
  ),
  quotaBytes: optional('quota', SIZE.between(4096, 2 ** 30), "With maintenance, Chainfire's quota"),
  tickets: optional('tickets', flag, 'With Chainfire, tickets are created, redeemed and revoked'),
  lostResponseRetryUs: optional(
    'lost-response-retry',
    period,
    'FlareDB clients discard half of the responses to session writes, and retry within this time',
  ),
  mix: optional('mix', list(choice(FLARE_OPERATION_NAMES), 1), 'The operations of FlareDB clients'),
  late: optional('late', mapping(DELAY), 'FlareDB clients delay some requests'),
  eventualUntilUs: optional(
    'eventual-until',
    time,
    'The time at which the clients of the eventual namespace stop',
  ),
  eventualOptions: optional(
    'eventual-options',
    flag,
    'The clients of the eventual namespace also use TTLs and scans',
  ),
  flareBackups: optional('flare-backups', flag, 'Another client keeps taking backups of FlareDB'),
})

const key = required('key', name, 'The key')
const lease = required('lease', name, 'A name for the lease')
const value = text(1000)

const WRITES: Kinds<ScriptedWrite> = {
  put: [
    'Writes a key',
    mapping({
      key,
      value: required('value', value, 'The value'),
      lease: optional('lease', name, 'Attaches the key to this lease'),
    }),
  ],
  delete: ['Deletes a key', mapping({ key })],
}

const writes = list(
  convert(
    withOneOf<object, 'write', ScriptedWrite>({}, 'write', WRITES),
    ({ write }) => write,
    (write) => ({ write }),
  ),
)

const compare = mapping<ScriptedCompare>({
  key,
  exists: optional('exists', flag, 'Whether the key must exist'),
  value: optional('value', value, 'The value that the key must have'),
  lease: optional('lease', name, 'The lease that the key must be attached to'),
})

const REQUESTS: Kinds<ScriptedRequest> = {
  ...WRITES,
  get: [
    'Reads a key',
    mapping({ key, serializable: optional('serializable', flag, 'Allows a stale value', false) }),
  ],
  txn: [
    'Runs a transaction',
    mapping({
      compare: optional('compare', list(compare), 'Conditions', []),
      success: optional('success', writes, 'Writes if all conditions hold', []),
      failure: optional('failure', writes, 'Writes otherwise', []),
    }),
  ],
  grant: [
    'Creates a lease',
    mapping({
      lease,
      ttlUs: required('ttl', DURATION.between(SECOND, HOUR, SECOND), 'Time to live'),
    }),
  ],
  'keep-alive': ['Renews a lease once', mapping({ lease })],
  revoke: ['Ends a lease and deletes its keys', mapping({ lease })],
}

const result = choice(CALL_RESULTS)
const results = convert<CallResult | readonly CallResult[], readonly CallResult[]>(
  z.union([result, list(result, 1)], {
    error: `must be one or a list of ${CALL_RESULTS.join(', ')}`,
  }),
  (written) => [written].flat(),
  (all) => (all.length === 1 ? (all[0] as CallResult) : all),
)

const nodeName = name.meta({ examples: [...ROLES, 'n1'] })
const target: Codec<Target> = z.union([nodeName, list(nodeName, 1)], {
  error: 'must be a node or a role, or a list of them',
})
const node = required('node', target, 'A node or a role, or a list of them')
const oneNode = required('node', nodeName, 'A node, or the role of one node')
const from = required('from', target, 'The senders')
const to = required('to', target, 'The receivers')
const point = optional(
  'point',
  choice(PERSIST_POINTS),
  'The stage of a write batch at which it happens',
  'now',
)
const restartUs = optional('restart', time, 'Time until the node starts again', '1s')
const stop = optional('stop', flag, 'The node loses power for good once it is removed', false)
const dead = optional('dead', flag, 'The node first loses power and never returns', false)
const client = required('client', name, 'A name for the client')

interface PartitionKeys {
  readonly from?: Target
  readonly to?: Target
  readonly direction?: 'both' | 'one-way'
  readonly groups?: readonly Target[]
}

const partition = convert<PartitionKeys, Options<FaultOf<'partition'>>>(
  mapping<PartitionKeys>({
    from: { ...from, required: false },
    to: { ...to, required: false },
    direction: optional('direction', choice(['both', 'one-way']), 'What is blocked', 'both'),
    groups: optional(
      'groups',
      list(target, 2),
      'Two of these nodes stay connected only if they share a group',
    ),
  }),
  ({ from, to, direction, groups }, context) => {
    const oneWay = direction === 'one-way'
    if (from && to && !groups) return { from, to, oneWay }
    if (groups && !from && !to && !oneWay) return { groups }
    return reject(context, 'needs either from and to, or only groups')
  },
  (fault) =>
    'groups' in fault ? fault : { ...fault, direction: fault.oneWay ? 'one-way' : 'both' },
)

const FAULTS: Kinds<Fault> = {
  crash: ["Cuts a node's power", mapping({ node, point, restartUs })],
  'crash-shard': [
    'Kills a worker shard',
    mapping({
      node,
      shard: optional('shard', integer(0, 4), 'Workers are counted from 1', 1),
      point,
    }),
  ],
  throw: [
    'Makes an actor throw',
    mapping({ node, actor: optional('actor', name, 'The kind of actor', 'raft-group'), point }),
  ],
  stop: ['Stops a node gracefully', mapping({ node, restartUs })],
  'change-shards': [
    'Kills a node, and starts it with another number of worker shards',
    mapping({ node, shards: required('shards', integer(0, 4), 'The new number'), restartUs }),
  ],
  pause: ['Suspends a process', mapping({ node })],
  partition: ['Blocks traffic', partition],
  flap: [
    'Blocks traffic in one direction periodically',
    mapping({
      from,
      to,
      upUs: optional('up', period, 'How long traffic passes', '200ms'),
      downUs: optional('down', period, 'How long it is blocked', '500ms'),
    }),
  ],
  disconnect: ['Resets connections', mapping({ from, to })],
  'degrade-network': [
    'Degrades all links',
    mapping({
      dropPpm: optional('drop', share, 'Share of Raft frames that are lost', '0%'),
      reorderPpm: optional('reorder', share, 'Share of Raft frames that may overtake others', '0%'),
      latencyUs: optional('latency', times, 'One-way latency', '40us..4ms'),
    }),
  ],
  clock: [
    'Changes a clock. With for, the jump is undone afterwards',
    mapping({
      node,
      jumpMs: optional('jump', clockOffset, 'Step of the wall clock', '0s'),
      driftPpm: optional('drift', drift, 'New error of the rate', '0ppm'),
    }),
  ],
  'slow-disk': [
    'Slows a disk',
    mapping({ node, syncUs: required('sync', times, 'Duration of a sync') }),
  ],
  'slow-reads': ['Delays the results of background reads', mapping({ node, ...DELAY })],
  'stall-disk': ['Blocks all syncs', mapping({ node })],
  'full-disk': [
    'Fills a disk',
    mapping({ node, freeBytes: optional('free', SIZE.between(0, 2 ** 40), 'Free space', '0B') }),
  ],
  'corrupt-disk': [
    "Cuts a node's power and damages its disk",
    mapping({
      node,
      part: optional('part', choice(DISK_PARTS), 'The Raft log or the data rows', 'log'),
      damage: optional('damage', choice(DAMAGES), 'Flips a bit, or cuts off bytes', 'flip'),
      restartUs,
    }),
  ],
  wipe: [
    'Erases a disk',
    mapping({
      node,
      restartUs,
      rejoin: optional('rejoin', flag, 'Whether the first start has --rejoin', true),
    }),
  ],
  transfer: ['Transfers the leadership to a node', mapping({ node })],
  misconfigure: [
    'Starts a process with the wrong config or data directory',
    mapping({ node, mistake: required('mistake', choice(MISTAKES), 'What is wrong') }),
  ],
  'lose-calls': [
    'Loses messages between nodes and the clients of actors',
    mapping({
      requestPpm: optional('requests', share, 'Share of the requests that are lost', '0%'),
      replyPpm: optional('replies', share, 'Share of the replies that are lost', '0%'),
    }),
  ],
  probe: [
    'Keeps calling FlareDB through a node, without waiting for answers',
    mapping({
      node,
      calls: optional(
        'calls',
        choice(['reads', 'races']),
        'Reads of most regions, or a read and a write of a new key',
        'reads',
      ),
      intervalUs: optional('interval', period, 'Time between calls', '100ms'),
    }),
  ],
  idle: ['Pauses the workload, so that groups become quiescent', mapping({})],
  region: [
    'Operates on a random FlareDB region',
    mapping({
      action: required('action', choice(REGION_ACTIONS), 'The operation'),
      position: optional(
        'position',
        choice(['first', 'last'] as const),
        'Chooses the region at that end of its namespace',
      ),
      tries: optional('tries', integer(1, 1000), 'Attempts while it is rejected', 1),
    }),
  ],
  store: [
    'Sets the state of a FlareDB store',
    mapping({ node: oneNode, state: required('state', choice(STORE_STATES), 'The new state') }),
  ],
  join: [
    'Adds a member and starts it',
    mapping({
      node: required('node', name, 'One of the joining nodes'),
      role: optional('role', choice(MEMBER_ROLES), 'Its role', 'voter'),
    }),
  ],
  promote: ['Makes a learner a voter', mapping({ node })],
  remove: ['Removes a member', mapping({ node, dead, stop })],
  replace: [
    'Replaces a member',
    mapping({
      node: oneNode,
      by: optional(
        'by',
        name,
        'One of the joining nodes. Without it, a dead node returns with an empty disk',
      ),
      dead,
    }),
  ],
  install: [
    'Kills a node, and starts it with another release',
    mapping({
      node,
      release: optional(
        'release',
        choice(['old', 'new']),
        'Nodes begin with the old one in a run with this fault',
        'new',
      ),
      restartUs,
    }),
  ],
  finalize: ['Asks once to raise the cluster version', mapping({})],
  'invalid-change': [
    'Sends a membership change that must be refused',
    mapping({ change: required('change', choice(INVALID_CHANGES), 'The change') }),
  ],
  call: [
    'A named client calls Chainfire',
    withOneOf<Omit<ScriptedCall, 'kind' | 'request'>, 'request', ScriptedRequest>(
      {
        client,
        node: optional('node', nodeName, 'The node that it calls', 'leader'),
        expect: optional('expect', results, 'The acceptable results'),
        returns: optional('returns', value, 'The value that a get must return if it finds the key'),
      },
      'request',
      REQUESTS,
    ),
  ],
  'pause-client': ['Suspends a named client', mapping({ client })],
}

interface Timing {
  readonly atUs?: number
  readonly everyUs?: number
  readonly untilUs?: number
  readonly on?: MarkTrigger
  readonly afterUs?: number
  readonly forUs: number
}

/** A step as it is written, before `every` is expanded. */
export type WrittenStep = Timing & { readonly fault: Fault }

const step = withOneOf<Timing, 'fault', Fault>(
  {
    atUs: optional('at', time, 'Time since the start of the run'),
    everyUs: optional('every', period, 'Repeats the step'),
    untilUs: optional('until', time, 'The time after which it is not repeated'),
    on: optional('on', markTrigger, 'Fires the step at a coverage mark'),
    afterUs: optional('after', time, 'Delay after the mark'),
    forUs: optional('for', time, 'Duration of a lasting fault', '0s'),
  },
  'fault',
  FAULTS,
)

const bounds = (codec: Codec<number>): Codec<Bounds> =>
  mapping<Bounds>({
    min: optional('min', codec, 'At least'),
    max: optional('max', codec, 'At most'),
  })

const LIMITS: Fields<ServiceLimits> = {
  outageUs: optional(
    'outage',
    bounds(time),
    'The longest time in which calls were waiting or failing and no write succeeded',
  ),
  successPpm: optional('success', bounds(share), 'The share of calls that succeed'),
  latencyUs: optional(
    'latency',
    mapping<NonNullable<ServiceLimits['latencyUs']>>({
      p50: optional('p50', time, 'Median'),
      p90: optional('p90', time, '90th percentile'),
      p99: optional('p99', time, '99th percentile'),
      max: optional('max', time, 'The slowest call'),
    }),
    'Upper bounds on the duration of calls',
  ),
  leaderChanges: optional(
    'leader-changes',
    bounds(integer(0, 1_000_000)),
    'Elections won after the first',
  ),
}

const window = mapping<ServiceWindow>({
  fromUs: optional('from', time, 'Start of the window', '0s'),
  toUs: optional(
    'to',
    DURATION.between(0, END_OF_TIME_US),
    'End of the window',
    DURATION.format(END_OF_TIME_US),
  ),
  ...LIMITS,
})

const expectations = mapping<Expectations>({
  marks: optional('marks', list(name), 'Coverage marks that the run must reach', []),
  allSteps: optional('all-steps', flag, 'Whether every step must take effect', true),
  ...LIMITS,
  windows: optional('windows', list(window), 'Limits for parts of the run', []),
})

export const FORMAT = 1

export type WrittenSchedule = Omit<Schedule, 'timeline'> & {
  readonly format: number
  readonly timeline: readonly WrittenStep[]
}

export const scheduleSchema = mapping<WrittenSchedule>(
  {
    format: required('schedule', integer(FORMAT, FORMAT), 'Version of the format'),
    name: required('name', text(200), 'Shown in reports'),
    seed: required('seed', integer(0, Number.MAX_SAFE_INTEGER), 'Determines every random choice'),
    cluster: optional('cluster', cluster, 'The nodes and their settings', {}),
    clocks: optional(
      'clocks',
      z.record(z.string(), clock, { error: 'must be a mapping' }),
      'Clock errors by node',
      {},
    ),
    workload: optional('workload', workload, 'The generated clients', {}),
    timeline: optional('timeline', list(step), 'Faults and scripted calls', []),
    expect: optional(
      'expect',
      expectations,
      'What the run must show, besides passing all checks',
      {},
    ),
  },
  { title: 'Plasma simulator schedule' },
)

/** JSON Schema of schedule files, for editors. */
export const scheduleJsonSchema = (): object =>
  z.toJSONSchema(scheduleSchema, { io: 'input', target: 'draft-7' })
