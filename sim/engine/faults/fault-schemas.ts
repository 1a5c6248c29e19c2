/**
 * The schema of each fault and scripted call that a timeline can have. `schema.ts` has the rest of
 * a schedule file.
 */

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
  reject,
  required,
  SIZE,
  text,
  withOneOf,
} from './fields.ts'
import {
  CALL_RESULTS,
  type CallResult,
  DAMAGES,
  type Delay,
  DISK_PARTS,
  type Fault,
  type FaultOf,
  INVALID_CHANGES,
  MEMBER_ROLES,
  MISTAKES,
  PERSIST_POINTS,
  REGION_ACTIONS,
  ROLES,
  type ScriptedCall,
  type ScriptedCompare,
  type ScriptedRequest,
  type ScriptedWrite,
  STORE_STATES,
  type Target,
} from './schedule.ts'
import {
  clockOffset,
  drift,
  HOUR,
  name,
  period,
  SECOND,
  share,
  time,
  times,
} from './value-schemas.ts'

const key = required('key', name, 'The key')
const lease = required(
  'lease',
  name,
  'A name for the lease, by which all scripted clients can refer to it',
)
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
  actor: [
    'Calls an actor. Needs cluster.config, or a simulation of runtime actors',
    mapping({
      actorKind: required('kind', name, "The actor's kind"),
      key: optional('key', name, "The actor's key"),
      handler: required('handler', name, 'The handler to call'),
      input: optional('input', z.unknown(), "The handler's input"),
    }),
  ],
  get: [
    'Reads a key',
    mapping({ key, serializable: optional('serializable', flag, 'Allows a stale value', false) }),
  ],
  txn: [
    'Runs a transaction',
    mapping({
      compare: optional('compare', list(compare), 'The conditions that the transaction tests', []),
      success: optional('success', writes, 'The writes to apply if all conditions hold', []),
      failure: optional(
        'failure',
        writes,
        'The writes to apply if any condition does not hold',
        [],
      ),
    }),
  ],
  grant: [
    'Creates a lease',
    mapping({
      lease,
      ttlUs: required(
        'ttl',
        DURATION.between(SECOND, HOUR, SECOND),
        'How long the lease lasts unless it is renewed',
      ),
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
const node = required(
  'node',
  target,
  'The affected nodes: a name such as n1, a role such as leader, a label such as zone=a, or a list of those',
)
const oneNode = required(
  'node',
  nodeName,
  'The affected node: a name such as n1, or a role that selects one node, such as leader',
)
const from = required('from', target, 'The sending nodes, by name or role')
const to = required('to', target, 'The receiving nodes, by name or role')
const point = optional(
  'point',
  choice(PERSIST_POINTS),
  'When the fault strikes: now, or when a disk write is queued, in flight or just made durable',
  'now',
)
const restartUs = optional('restart', time, 'Time until the node starts again', '1s')
const stop = optional('stop', flag, 'The node loses power for good once it is removed', false)
const dead = optional('dead', flag, 'The node first loses power and never returns', false)
const client = required(
  'client',
  name,
  'The name of a scripted client. Steps with the same name use the same client',
)

interface PartitionKeys {
  readonly from?: Target
  readonly to?: Target
  readonly direction?: 'both' | 'one-way'
  readonly relays?: boolean
  readonly lossy?: boolean
  readonly groups?: readonly Target[]
}

const partition = convert<PartitionKeys, Options<FaultOf<'partition'>>>(
  mapping<PartitionKeys>({
    from: { ...from, required: false },
    to: { ...to, required: false },
    direction: optional(
      'direction',
      choice(['both', 'one-way']),
      'Whether traffic is blocked in both directions, or only from the senders to the receivers',
      'both',
    ),
    relays: optional(
      'relays',
      flag,
      'Whether only the direct paths are cut, as by a firewall, so that a third node can relay the links after about 4.5 s',
      false,
    ),
    lossy: optional(
      'lossy',
      flag,
      'Whether the links stay up and lose their messages, instead of holding them until the partition ends or the links time out',
      false,
    ),
    groups: optional(
      'groups',
      list(target, 2),
      'Groups of nodes. Two listed nodes stay connected only if they share a group',
    ),
  }),
  ({ from, to, direction, relays, lossy, groups }, context) => {
    const oneWay = direction === 'one-way'
    if (relays && lossy) return reject(context, 'cannot have both relays and lossy')
    if (from && to && !groups)
      return { from, to, oneWay, ...(relays && { relays }), ...(lossy && { lossy }) }
    if (groups && !from && !to && !oneWay && !relays && !lossy) return { groups }
    return reject(context, 'needs either from and to, or only groups')
  },
  (fault) =>
    'groups' in fault ? fault : { ...fault, direction: fault.oneWay ? 'one-way' : 'both' },
)

export const DELAY: Fields<Delay> = {
  ppm: optional('share', share, 'The percentage of requests that are delayed', '100%'),
  byUs: required('by', times, 'The range from which each delay is chosen, such as 10ms..2s'),
}

export const FAULTS: Kinds<Fault> = {
  crash: ["Cuts a node's power", mapping({ node, point, restartUs })],
  'crash-shard': [
    "Kills one of a node's worker threads or actor processes",
    mapping({
      node,
      shard: optional(
        'shard',
        integer(0, 4),
        'Which one to kill, counted from 1. Worker threads come before actor processes',
        1,
      ),
      point,
    }),
  ],
  throw: [
    'Makes an actor throw',
    mapping({ node, actor: optional('actor', name, 'The kind of actor', 'raft-group'), point }),
  ],
  stop: ['Stops a node gracefully', mapping({ node, restartUs })],
  'change-shards': [
    'Kills a node, and restarts it with a different number of worker threads',
    mapping({
      node,
      shards: required('shards', integer(0, 4), 'The new number of worker threads'),
      restartUs,
    }),
  ],
  pause: ["Suspends a node's process", mapping({ node })],
  partition: ['Blocks traffic between nodes. Needs either "from" and "to", or "groups"', partition],
  flap: [
    'Blocks traffic in one direction periodically',
    mapping({
      from,
      to,
      upUs: optional('up', period, 'How long traffic passes in each cycle', '200ms'),
      downUs: optional('down', period, 'How long traffic is blocked in each cycle', '500ms'),
    }),
  ],
  disconnect: ['Resets the connections between nodes', mapping({ from, to })],
  'slow-link': [
    'Adds latency to both directions of the links between nodes',
    mapping({
      from,
      to,
      latencyUs: required('latency', times, 'The range of the one-way latency that is added'),
    }),
  ],
  'degrade-network': [
    'Adds loss, reordering and latency to all links between nodes',
    mapping({
      dropPpm: optional('drop', share, 'Share of Raft frames that are lost', '0%'),
      reorderPpm: optional('reorder', share, 'Share of Raft frames that may overtake others', '0%'),
      latencyUs: optional('latency', times, 'The range of the one-way latency', '40us..4ms'),
    }),
  ],
  clock: [
    'Makes a clock jump or drift. If the step has "for", the jump is undone after that time',
    mapping({
      node,
      jumpMs: optional(
        'jump',
        clockOffset,
        'How far the wall clock jumps forward, or back if negative',
        '0s',
      ),
      driftPpm: optional(
        'drift',
        drift,
        'How much too fast the clock runs from now on, in parts per million',
        '0ppm',
      ),
    }),
  ],
  'slow-disk': [
    "Slows the syncs of a node's disk",
    mapping({
      node,
      syncUs: required('sync', times, 'The range of the time that each sync takes'),
    }),
  ],
  'slow-reads': [
    "Delays the results of a node's background disk reads",
    mapping({ node, ...DELAY }),
  ],
  'slow-compaction': [
    "Limits how fast a node's store compacts, so that a load builds up a compaction debt",
    mapping({
      node,
      bytesPerSecond: required(
        'rate',
        SIZE.between(1024, 2 ** 30),
        'The bytes of new rows that the store compacts per second',
      ),
      backlogBytes: optional(
        'backlog',
        SIZE.between(0, 2 ** 20 + 2 ** 18),
        'The bytes of rows that already wait for a compaction when the fault begins',
      ),
    }),
  ],
  'stall-disk': ["Blocks all syncs of a node's disk", mapping({ node })],
  'full-disk': [
    'Fills a disk',
    mapping({
      node,
      freeBytes: optional(
        'free',
        SIZE.between(0, 2 ** 40),
        'The free space that remains on the disk',
        '0B',
      ),
    }),
  ],
  'corrupt-disk': [
    "Cuts a node's power and damages its disk",
    mapping({
      node,
      part: optional(
        'part',
        choice(DISK_PARTS),
        'Whether to damage the Raft log or the data rows',
        'log',
      ),
      damage: optional(
        'damage',
        choice(DAMAGES),
        'Whether to flip one bit, or to cut off the last bytes',
        'flip',
      ),
      restartUs,
    }),
  ],
  wipe: [
    "Erases a node's disk, and restarts the node",
    mapping({
      node,
      restartUs,
      rejoin: optional(
        'rejoin',
        flag,
        "Whether the node's first start with the empty disk uses --rejoin",
        true,
      ),
    }),
  ],
  transfer: ['Makes a node the leader of the Raft group under test', mapping({ node })],
  misconfigure: [
    'Starts a process with the wrong config or data directory',
    mapping({
      node,
      mistake: required('mistake', choice(MISTAKES), "The operator's mistake to simulate"),
    }),
  ],
  'lose-calls': [
    'Loses messages between clients and nodes',
    mapping({
      requestPpm: optional('requests', share, 'Share of the requests that are lost', '0%'),
      replyPpm: optional('replies', share, 'Share of the replies that are lost', '0%'),
    }),
  ],
  'delay-calls': ['Delays messages between clients and nodes', mapping(DELAY)],
  'repeat-calls': [
    'Delivers a second copy of requests to another node, wherever the documents allow a repeat',
    mapping({
      ppm: optional('share', share, 'The percentage of requests that are repeated', '100%'),
    }),
  ],
  probe: [
    'Keeps calling FlareDB through a node, without waiting for answers',
    mapping({
      node,
      calls: optional(
        'calls',
        choice(['reads', 'races', 'hot-key', 'eventual', 'flurry']),
        'With reads, the probe reads most regions. With races, it reads and writes a new key. With hot-key, it sends a burst of calls for one key. With eventual, it writes and reads the eventual namespace. With flurry, all clients make a few random calls at once',
        'reads',
      ),
      intervalUs: optional('interval', period, 'Time between calls', '100ms'),
    }),
  ],
  idle: ['Pauses the workload, so that the Raft groups become idle', mapping({})],
  region: [
    'Operates on a random FlareDB region',
    mapping({
      action: required(
        'action',
        choice(REGION_ACTIONS),
        'Whether to split the region, transfer its leadership, move a replica, or merge it',
      ),
      position: optional(
        'position',
        choice(['first', 'last'] as const),
        'Chooses the first or last region of a namespace, instead of a random region',
      ),
      tries: optional(
        'tries',
        integer(1, 1000),
        'The maximum number of attempts, if the cluster rejects the action',
        1,
      ),
    }),
  ],
  store: [
    'Sets the state of a FlareDB store',
    mapping({ node: oneNode, state: required('state', choice(STORE_STATES), 'The new state') }),
  ],
  join: [
    'Adds a member and starts it',
    mapping({
      node: required(
        'node',
        name,
        'The node to add, which must be one of the spare nodes from cluster.joining-nodes',
      ),
      role: optional('role', choice(MEMBER_ROLES), "The new member's role", 'voter'),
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
        'A spare node from cluster.joining-nodes. If omitted, the dead node returns with an empty disk',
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
        'The release to install. If a schedule has an install step, nodes begin on the old release',
        'new',
      ),
      restartUs,
    }),
  ],
  finalize: [
    'Makes one attempt to finalize an upgrade, which raises the cluster version',
    mapping({}),
  ],
  'invalid-change': [
    'Sends a membership change that must be refused',
    mapping({
      change: required('change', choice(INVALID_CHANGES), 'The invalid change to request'),
    }),
  ],
  call: [
    'Makes one call from a scripted client',
    withOneOf<Omit<ScriptedCall, 'kind' | 'request'>, 'request', ScriptedRequest>(
      {
        client,
        node: optional(
          'node',
          nodeName,
          'The node that the client calls, by name or role',
          'leader',
        ),
        expect: optional(
          'expect',
          results,
          'The result that the call must have, or a list of acceptable results',
        ),
        returns: optional(
          'returns',
          z.unknown(),
          'The value that a get must return if it finds the key, or the reply that an actor must give',
        ),
        service: optional(
          'service',
          choice(['chainfire', 'flaredb'] as const),
          'The service that gets a get, put or delete. flaredb needs cluster.config. Default: chainfire',
        ),
      },
      'request',
      REQUESTS,
    ),
  ],
  'pause-client': [
    'Suspends a scripted client. Its calls wait until it resumes',
    mapping({ client }),
  ],
}
