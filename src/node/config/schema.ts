/**
 * The schema of a node's config file: keys, bounds, defaults, and the descriptions that `plasma
 * config schema` prints. Cross-key validation is in `rules.ts`. A default that the simulator also needs is
 * defined beside the code that uses it.
 */

import { bech32 } from '@scure/base'
import { z } from 'zod'
import { FLARE_OPTIONS } from '../../actors/flaredb/options.ts'
import { AUDIT_DEFAULTS, GROUP_LIMITS } from '../../actors/options.ts'
import { ETCD_LIMITS } from '../../api/limits.ts'
import { NAME_PATTERN } from '../../base/ids.ts'
import { parseIpNetwork } from '../../base/ip.ts'
import { DURABLE_LIMITS } from '../../core/durable/limits.ts'
import { canonicalHost, parseAdvertised } from './addresses.ts'
import { MIN_ACTOR_BYTES, SIZING } from './sizing.ts'

const name = z.string().regex(NAME_PATTERN, {
  error: 'must be 1 to 32 lower-case letters, digits and inner dashes, like n1',
})
const label = z.string().regex(/^[A-Za-z0-9._/-]{1,31}=[A-Za-z0-9._/-]{1,31}$/, {
  error: 'must be a name and a value, like zone=east-1',
})
const host = z
  .string()
  .refine((text) => canonicalHost(text) !== undefined, {
    error: 'must be an address or host name, like 127.0.0.1',
  })
  .overwrite((text) => canonicalHost(text) ?? text)
const origin = z
  .string()
  .refine((text) => URL.parse(text)?.origin === text && !text.includes('*'), {
    error: 'must be an origin without a path or wildcard, like https://app.example:8443',
  })
const port = integer(0, 65_535)
const MIB = 1024 * 1024
const secret = z.string().min(8, { error: 'must have at least 8 characters' })

function integer(min: number, max: number): z.ZodNumber {
  const error = `must be an integer from ${min} to ${max}`
  return z.number({ error }).int({ error }).min(min, { error }).max(max, { error })
}

function flag(): z.ZodBoolean {
  return z.boolean({ error: 'must be true or false' })
}

const cluster = z
  .strictObject({
    name: name.describe('Cluster name. Nodes with a different cluster name are rejected'),
    secret: z
      .union([secret, z.array(secret).min(1)], {
        error: 'must be a string of at least 8 characters, or a list of them (current, next)',
      })
      .describe('Shared secret that authenticates nodes. To rotate it, use a list: current, next'),
    nodes: z
      .array(name)
      .max(9, { error: 'may name at most 9 nodes' })
      .default([])
      .describe(
        'The initial members, in any order. Read only when the cluster is bootstrapped. Omit it on a node that joined with a ticket',
      ),
    leaderZone: z
      .string({ error: 'must be the name of a zone in flare.labels, like east-1' })
      .min(1)
      .optional()
      .describe(
        'The zone in which the leaders of Chainfire and of all regions should be. See flare.labels',
      ),
  })
  .describe('Settings that must be the same on all nodes')

const linkAddress = z
  .string()
  .regex(/^.+:\d{1,5}$/, { error: 'must be host:port, like 127.0.0.1:24791' })
  // An IPv6 address has many spellings, and a node must recognize its own in the list.
  .overwrite((text) => text.replace(/^\[(.+)\]/, (_, host) => `[${canonicalHost(host) ?? host}]`))

const links = z
  .strictObject({
    host: host.describe('Address on which other nodes reach this one'),
    port: port.describe('UDP port for links between nodes, and with links.tcp also their TCP port'),
    tcp: flag()
      .default(false)
      .describe(
        'Carry links over TCP where possible. This takes less CPU time, and works without UDP or IPv4',
      ),
    bootstrap: z
      .array(linkAddress)
      .default([])
      .describe('Link addresses used to discover the cluster. Any member is sufficient'),
    dht: z
      .union([z.literal(false), z.literal('public'), z.array(linkAddress).min(1)], {
        error: 'must be false, public, or a list of DHT bootstrap nodes like [dht.example:49737]',
      })
      .default(false)
      .describe('An outside DHT through which members behind NAT find each other'),
    compress: z.boolean().default(true).describe('Compress large frames sent to other nodes'),
  })
  .describe('Encrypted links between nodes')

const listener = z.strictObject({
  host: host.default('127.0.0.1'),
  port,
  advertise: z
    .string()
    .refine((text) => parseAdvertised(text) !== undefined, {
      error: 'must be a host or host:port that other machines can dial, like n1.example:2379',
    })
    .optional()
    .describe('Host or host:port to advertise to other machines'),
})

const tls = z
  .strictObject({
    cert: z
      .string()
      .min(1)
      .describe('Path to the PEM server certificate, followed by any intermediates'),
    key: z.string().min(1).describe('Path to the unencrypted PEM private key'),
    ca: z
      .string()
      .min(1)
      .optional()
      .describe('Path to the PEM CA bundle that verifies client certificates'),
    clientAuth: z
      .enum(['none', 'optional', 'required'], { error: 'must be none, optional or required' })
      .optional()
      .describe(
        'Client certificate authentication. Default: required if ca is set, otherwise none',
      ),
    issuerCert: z
      .string()
      .min(1)
      .optional()
      .describe('Path to the PEM certificate of the CA that issues certificates to joining nodes'),
    issuerKey: z
      .string()
      .min(1)
      .optional()
      .describe("Path to that CA's unencrypted PEM P-256 key. Every joining node receives it"),
  })
  .describe('TLS for the client and HTTP ports. Paths are relative to this file')

const raft = z.strictObject({
  tickMs: integer(10, 10_000)
    .default(GROUP_LIMITS.tickMs)
    .describe('Raft tick and heartbeat interval, in milliseconds'),
  electionTicks: integer(3, 1000)
    .default(GROUP_LIMITS.electionTicks)
    .describe('Election timeout in ticks, randomized between this value and twice this value'),
  snapshotCount: integer(10, 10_000_000)
    .default(GROUP_LIMITS.compactEntries)
    .describe('Number of applied entries that triggers log compaction'),
  catchUpEntries: integer(0, 10_000_000)
    .default(GROUP_LIMITS.keepEntries)
    .describe('Number of entries kept after compaction, so that slow followers need no snapshot'),
})

const limits = z
  .strictObject({
    maxRequestBytes: integer(1024, 2 * MIB)
      .default(ETCD_LIMITS.maxRequestBytes)
      .describe('Maximum size of a client request, in bytes'),
    maxResponseBytes: integer(8 * MIB, 2047 * MIB)
      .default(SIZING.scale(ETCD_LIMITS.maxResponseBytes))
      .describe(
        'Maximum size of a response, and of all large responses in progress on a thread, in bytes',
      ),
    maxTxnOps: integer(1, 4096)
      .default(ETCD_LIMITS.maxTxnOps)
      .describe('Maximum number of operations in a transaction'),
    maxWatchers: integer(2, 16_000_000)
      .default(ETCD_LIMITS.maxWatchers)
      .describe('Maximum number of watchers on a thread; one stream may have half of them'),
    maxConcurrentStreams: integer(1, 4_294_967_295)
      .default(ETCD_LIMITS.maxConcurrentStreams)
      .describe('Maximum number of concurrent streams per connection'),
    requestTimeoutMs: integer(100, 600_000)
      .default(GROUP_LIMITS.requestTimeoutMs)
      .describe('Server-side request timeout, in milliseconds'),
    handlerTimeoutMs: integer(100, 600_000)
      .default(2_000)
      .describe("Milliseconds after which a user's handler that has not returned is stopped"),
    actorMemoryBytes: integer(MIN_ACTOR_BYTES, 1024 * 1024 * MIB)
      .optional()
      .describe(
        "Resident memory at which an actor process is replaced. Default: 2 GiB, or less to fit the cgroup's limit",
      ),
    stopEffectsMs: integer(0, 3_600_000)
      .default(20_000)
      .describe('Milliseconds for which a node that is stopping waits for running effects'),
    keepRevisions: integer(0, Number.MAX_SAFE_INTEGER)
      .default(GROUP_LIMITS.keepRevisions)
      .describe(
        'Auto-compaction retention: keeps between this many revisions and twice as many. 0 disables it',
      ),
    keepSeconds: integer(0, 180 * 86_400)
      .default(GROUP_LIMITS.keepMs / 1000)
      .describe('Auto-compaction retention: keeps the history of this many seconds. 0 disables it'),
    quotaBytes: integer(0, Number.MAX_SAFE_INTEGER)
      .default(GROUP_LIMITS.quotaBytes)
      .describe("Size of Chainfire's data at which the NOSPACE alarm is raised. 0 disables it"),
    corruptCheckSeconds: integer(0, 14 * 86_400)
      .default(GROUP_LIMITS.corruptCheckMs / 1000)
      .describe("Interval at which members compare hashes of Chainfire's data. 0 disables it"),
    minFreeBytes: integer(0, 1024 * 1024 * MIB)
      .default(GROUP_LIMITS.minFreeBytes)
      .describe('Free disk space below which only writes that reclaim space are accepted'),
    largeValueCacheBytes: integer(0, 2048 * MIB)
      .default(SIZING.scale(GROUP_LIMITS.largeValueCacheBytes))
      .describe('Size of the cache for values of 2 to 64 KiB, per Raft group'),
    valueCacheBytes: integer(0, 1024 * MIB)
      .default(SIZING.scale(GROUP_LIMITS.valueCacheBytes))
      .describe('Size of the value cache per Raft group, in bytes'),
    watchProgressMs: integer(100, 86_400_000)
      .default(GROUP_LIMITS.watchProgressMs)
      .describe('Interval between watch progress notifications, in milliseconds'),
  })
  .describe('Resource limits and admission control')

const flare = z.strictObject({
  enabled: flag().default(true).describe('Enable FlareDB'),
  labels: z
    .array(label)
    .max(16, { error: 'may have at most 16 labels' })
    .default([])
    .describe(
      'The failure domains of this node from the largest to the smallest, such as [zone=east-1, rack=7]. Replicas are spread over them in that order',
    ),
  replicas: z
    .union([z.literal('auto'), integer(1, 9)], { error: 'must be auto, or an integer from 1 to 9' })
    .default(FLARE_OPTIONS.placement.replicas)
    .describe(
      'Number of replicas per region, limited by the number of voters and stores. auto is 5 in a cluster of at least five voters, and otherwise 3',
    ),
  deadSeconds: integer(10, 1_000_000)
    .default(FLARE_OPTIONS.placement.deadMs / 1000)
    .describe("Seconds without a heartbeat after which a store's replicas are replaced"),
  regionBytes: integer(MIB, 1024 * MIB)
    .default(FLARE_OPTIONS.region.splitBytes)
    .describe('Approximate size at which a region splits. Must be the same on all nodes'),
  scanCacheBytes: integer(0, 2048 * MIB)
    .default(SIZING.scale(FLARE_OPTIONS.region.scanCacheBytes))
    .describe('Size of the cache of scanned rows, per shard. 0 turns it off'),
  merge: flag()
    .default(FLARE_OPTIONS.placement.merge.enabled)
    .describe('Automatically merge small adjacent regions'),
})

const log = z.strictObject({
  level: z
    .enum(['debug', 'info', 'warn', 'error'], { error: 'must be debug, info, warn or error' })
    .default('info'),
  slowMs: integer(0, 600_000)
    .default(ETCD_LIMITS.slowMs)
    .describe(
      'Log client requests that take at least this many milliseconds, without keys or values, but with the actor and handler of a call. 0 disables it',
    ),
})

const debug = z.strictObject({
  faults: flag()
    .default(false)
    .describe('Enable HTTP endpoints for fault injection. Requires loopback listeners'),
  history: flag()
    .default(false)
    .describe(
      'Keep a history for the kinds of actors without a `history` option, as `plasma dev` does',
    ),
  retentionSeconds: integer(0, 86_400)
    .default(0)
    .describe(
      'For tests: how long old versions and the remains of actors are kept, and merges wait. 0 for the defaults',
    ),
  groups: integer(0, 1000)
    .default(0)
    .describe('Number of extra Raft groups (g1 to gN) with the same voters, for tests'),
})

const unsafe = z.strictObject({
  noSync: flag()
    .default(false)
    .describe('Disable fsync. A machine crash can lose acknowledged writes'),
})

const access = z
  .enum(['open', 'iam'], { error: 'must be open or iam' })
  .describe(
    'Access control for clients: iam enforces the policy, open allows every request. There is no default',
  )

const iam = z.strictObject({
  trustDomain: z
    .string()
    .regex(/^[a-z0-9._-]+$/, { error: 'must be a SPIFFE trust domain, like example.org' })
    .optional()
    .describe(
      'Only client certificates of this SPIFFE trust domain name a principal; default: any',
    ),
  maxStaleness: integer(5, 3_600)
    .default(30)
    .describe('Seconds for which a node keeps authorizing requests without policy updates'),
  callsPerSecond: integer(0, 1_000_000)
    .default(0)
    .describe('Rate limit per caller on each thread of a node. 0 disables it'),
  issuer: z
    .url({ protocol: /^https?$/, error: 'must be a URL, like https://plasma.example' })
    .optional()
    .describe(
      'Issuer claim of tokens: the public URL of the HTTP ports. Must be the same on all nodes',
    ),
})

const webUrl = z.url({ protocol: /^https?$/, error: 'must be a URL, like https://id.example' })

const users = z
  .strictObject({
    issuer: z
      .string()
      .min(1)
      .describe("The iss claim of end users' tokens, exactly as it is written there"),
    audience: z
      .string()
      .min(1)
      .describe("The value that the aud claim of end users' tokens must contain"),
    jwks: webUrl
      .optional()
      .describe(
        "URL of the issuer's key set. Default: the one in its OpenID Connect discovery document",
      ),
    host: host.default('127.0.0.1').describe('Listen address of the port for end users'),
    port: port
      .optional()
      .describe('Opens a TCP port that serves only end users. Port 0 picks a free port'),
    tls: flag().default(true).describe('Use TLS on users.port if the client port does'),
    requestsPerSecond: integer(1, 1_000_000)
      .default(100)
      .describe(
        'Rate limit per user on each thread of a node. Each 16 KiB of a request or a reply counts as one more',
      ),
    totalRequestsPerSecond: integer(1, 1_000_000)
      .default(10_000)
      .describe(
        'Rate limit for all users together on each thread of a node. Above it, the busiest users get equal shares',
      ),
    handlerMsPerSecond: integer(1, 1000)
      .default(DURABLE_LIMITS.userMsPerSecond)
      .describe(
        "Milliseconds of each second for which one user's requests may run in an actor process",
      ),
    storedBytes: integer(0, 1024 * MIB)
      .default(DURABLE_LIMITS.userStoredBytes)
      .describe("Bytes of one user's results that an actor process may store for retries"),
    maxTokenSeconds: integer(1, 10 * 365 * 86_400)
      .default(86_400)
      .describe('A token expires this long after its iat claim at the latest'),
    trustedProxies: z
      .array(z.string().refine(parseIpNetwork, 'must be a network, such as 10.0.0.0/8'), {
        error: 'must be a list of networks, like [10.0.0.0/8]',
      })
      .default([])
      .describe('Networks of the proxies whose X-Forwarded-For header is believed'),
    connections: integer(2, 1_000_000)
      .default(128)
      .describe(
        'Open sockets, connections, subscriptions, watches, streams and waiting calls per user on each thread',
      ),
  })
  .describe("The identity provider of the end users, whom a kind's authorize function may admit")

const audit = z
  .strictObject({
    allows: integer(0, 1_000_000)
      .default(100)
      .describe(
        'Record one in this many allowed decisions (1 for all, 0 for none). Denials and changes are always recorded',
      ),
    whenFull: z
      .enum(['deny', 'drop-allows'], { error: 'must be deny or drop-allows' })
      .default('drop-allows')
      .describe(
        'How to handle an allowed request when the audit buffer is full: deny rejects it, drop-allows serves it and only counts it',
      ),
    keepBytes: integer(0, 1024 * 1024 * MIB)
      .default(AUDIT_DEFAULTS.keepBytes)
      .describe(
        "Size limit of a node's audit log, in bytes. Above it, the node deletes records of the tenants and principals that exceed their share of the log. 0 keeps all records",
      ),
  })
  .describe('Audit log settings, used when access is iam')

const join = z
  .strictObject({
    ticket: z
      .string()
      .optional()
      .describe('A ticket from plasma invite. Usually given as the variable PLASMA_JOIN_TICKET'),
    ticketFile: z
      .string()
      .min(1)
      .optional()
      .describe('A file that holds a ticket from plasma invite, relative to this file'),
    role: z
      .enum(['voter', 'learner', 'store'], { error: 'must be voter, learner or store' })
      .optional()
      .describe(
        "The role that plasma config check and plasma sim assume for this node. The node's ticket decides its real role. Default: voter",
      ),
  })
  .describe('Makes a node without data join an existing cluster. A member ignores the ticket')

const s3 = z
  .strictObject({
    url: z
      .string()
      .regex(/^s3:\/\/[\w.-]+(\/.*)?$/, {
        error: 'must name a bucket and a folder, like s3://backups/plasma',
      })
      .describe('The bucket and the folder, such as s3://backups/plasma'),
    endpoint: z
      .url({ protocol: /^https?$/, error: 'must be a URL, like https://s3.example:9000' })
      .optional()
      .describe('URL of the server. Default: Amazon S3'),
    region: z
      .string()
      .min(1)
      .optional()
      .describe('Region of the bucket. Default: AWS_REGION, or else us-east-1'),
    accessKeyId: z
      .string()
      .min(1)
      .optional()
      .describe(
        "ID of the access key. Default: the AWS SDK's usual sources, such as the machine's role",
      ),
    secretAccessKeyFile: z
      .string()
      .min(1)
      .optional()
      .describe('A file with the secret access key for accessKeyId, relative to this file'),
    partBytes: integer(5 * MIB, 1024 * MIB)
      .default(16 * MIB)
      .describe(
        'Size of the parts of an upload, of which one is kept in memory. A backup can have 10,000 parts',
      ),
  })
  .describe('S3-compatible storage in which this node saves backups of the cluster')

const backup = z
  .strictObject({
    directory: z
      .string()
      .min(1)
      .optional()
      .describe('Directory in which this node saves backups of the cluster, relative to this file'),
    s3: s3.optional(),
    recipients: z
      .array(
        z.string().refine((text) => text.startsWith('age1') && bech32.decodeUnsafe(text, false), {
          error: 'must be a public key that begins with age1, from plasma backup keygen',
        }),
        {
          error: 'must be a list of public keys, like [age1...]',
        },
      )
      .default([])
      .describe(
        'Public keys for which backups are encrypted. Any one of their private keys can read a backup',
      ),
    intervalSeconds: integer(1, 31_536_000)
      .default(3600)
      .describe('Seconds from the start of one backup to the start of the next'),
    keep: integer(1, 100_000)
      .default(24)
      .describe('Number of backups to keep. Older ones are deleted after a good backup'),
  })
  .describe('Scheduled backups, which are off unless directory or s3 is set')

const shards = z
  .union([z.literal('auto'), integer(0, 64)], {
    error: 'must be auto, or an integer from 0 to 64',
  })
  .default('auto')
  .transform((given) => (given === 'auto' ? SIZING.shards : given))
  .describe(
    'Number of worker threads that run Raft and serve clients. auto uses half of the cores, at most 4, and none with up to two cores. With 0, the main thread does so',
  )

const userThreads = z
  .union([z.literal('auto'), integer(1, 64)], {
    error: 'must be auto, or an integer from 1 to 64',
  })
  .default('auto')
  .transform((given) => (given === 'auto' ? SIZING.userThreads : given))
  .describe(
    "Number of threads that run users' actors. auto uses half of the cores, at least 1 and at most 8. They start with the first actor file or deployment",
  )

export const actorMemoryOf = ({ limits, userThreads }: NodeConfig): number =>
  limits.actorMemoryBytes ?? SIZING.actorMemoryBytes(userThreads)

export const configSchema = z.strictObject({
  cluster,
  node: name.describe('Name of this node'),
  data: z.string().min(1).describe('Data directory, relative to this file'),
  client: listener
    .extend({
      remoteEtcdUsers: flag()
        .default(false)
        .describe(
          "With access: open, serve etcd's API to other machines while etcd's authentication is enabled",
        ),
      allowedOrigins: z
        .array(origin, { error: 'must be a list of origins, like [https://app.example]' })
        .default([])
        .describe('Origins of the web pages that may call actors over HTTP (CORS)'),
    })
    .describe('Listener for etcd and other gRPC clients. Port 0 picks a free port'),
  http: listener
    .extend({
      tls: flag().default(true).describe('Use TLS on this port if the client port does'),
    })
    .describe('Listener for health, metrics and status. Port 0 picks a free port'),
  tls: tls.optional(),
  access,
  iam: iam.prefault({}),
  users: users.optional(),
  audit: audit.prefault({}),
  links,
  join: join.prefault({}),
  actors: z
    .array(z.string().min(1), { error: 'must be a list of files, like [./bank.ts]' })
    .default([])
    .describe(
      'TypeScript or JavaScript files that export actor definitions, relative to this file, or plasma-cluster/apps/vmc and plasma-cluster/apps/k8shost',
    ),
  deploy: z
    .strictObject({
      enabled: flag()
        .default(true)
        .describe('Run deployed code. If false, this node makes the cluster refuse deployments'),
    })
    .describe('Settings for plasma deploy')
    .prefault({}),
  shards,
  userThreads,
  log: log.prefault({}),
  raft: raft.prefault({}),
  limits: limits.prefault({}),
  flare: flare.prefault({}),
  backup: backup.prefault({}),
  debug: debug.prefault({}),
  unsafe: unsafe.prefault({}),
})

export type ConfigInput = z.input<typeof configSchema>
export type NodeConfig = z.output<typeof configSchema>
export type TlsConfig = z.output<typeof tls>

export type S3Config = z.output<typeof s3>

/** Returns the values that users' code must not find in its environment. */
export const secretsOf = ({ cluster, join }: NodeConfig): string[] =>
  [cluster.secret, join.ticket || []].flat()

/** Returns the value of a key such as `client.port`. */
export const valueAt = (tree: unknown, key: string): unknown =>
  key.split('.').reduce((inner, step) => (inner as Record<string, unknown>)?.[step], tree)

/** The node's `ShardLayout`. */
export const layoutOf = (config: NodeConfig) => ({
  workers: config.shards,
  userThreads: config.userThreads,
  hasListenerThread: usersListenerOf(config) !== undefined,
})

/** Undefined if the node has no port for end users. */
export const usersListenerOf = ({ users }: NodeConfig) =>
  users?.port === undefined ? undefined : { host: users.host, port: users.port }

/** JSON Schema of the file, for editors. */
export function configJsonSchema(): object {
  return z.toJSONSchema(configSchema, { io: 'input', target: 'draft-2020-12' })
}

let cachedKeyTree: object | undefined
/** The conversion takes milliseconds, and every override needs it. */
const keyTree = (): object => (cachedKeyTree ??= configJsonSchema())

/** The path of every leaf key, such as `['client', 'port']`. */
export function leafPaths(): string[][] {
  return leavesOf(keyTree(), [])
}

/** Whether the key at this path holds a string and nothing else. */
export const isStringKey = (path: readonly string[]): boolean => schemaAt(path)?.type === 'string'

/** Returns the JSON Schema of the key at this path, or undefined if there is no such key. */
export function schemaAt(path: readonly string[]): JsonObjectSchema | undefined {
  let schema = keyTree() as JsonObjectSchema | undefined
  for (const key of path) schema = schema?.properties?.[key] as JsonObjectSchema | undefined
  return schema
}

interface JsonObjectSchema {
  readonly type?: unknown
  readonly default?: unknown
  readonly enum?: readonly unknown[]
  readonly properties?: Record<string, unknown>
}

function leavesOf(schema: unknown, path: readonly string[]): string[][] {
  const properties = (schema as JsonObjectSchema).properties
  if (properties === undefined) return [[...path]]
  return Object.entries(properties).flatMap(([key, inner]) => leavesOf(inner, [...path, key]))
}
