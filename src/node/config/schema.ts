/**
 * The keys of a node's config file that belong to the base: their bounds, defaults, and the
 * descriptions that `plasma config schema` prints. Each service adds its own (`format.ts`).
 * Cross-key validation is in `rules.ts`. A default that the simulator also needs is defined beside
 * the code that uses it.
 */

import { bech32 } from '@scure/base'
import { z } from 'zod'
import { GROUP_LIMITS } from '../../actors/options.ts'
import { ETCD_LIMITS } from '../../api/limits.ts'
import { NAME_PATTERN } from '../../base/ids.ts'
import { canonicalHost, parseAdvertised } from './addresses.ts'
import type { Sizing } from './sizing.ts'
import { flag, host, integer, MIB, port, sized } from './values.ts'

const name = z.string().regex(NAME_PATTERN, {
  error: 'must be 1 to 32 lower-case letters, digits and inner dashes, like n1',
})
const origin = z
  .string()
  .refine((text) => URL.parse(text)?.origin === text && !text.includes('*'), {
    error: 'must be an origin without a path or wildcard, like https://app.example:8443',
  })
const secret = z.string().min(8, { error: 'must have at least 8 characters' })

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
    maxResponseBytes: sized(8 * MIB, 2047 * MIB).describe(
      'Maximum size of a response, and of all large responses in progress on a thread, in bytes',
    ),
    maxConcurrentStreams: integer(1, 4_294_967_295)
      .default(ETCD_LIMITS.maxConcurrentStreams)
      .describe('Maximum number of concurrent streams per connection'),
    requestTimeoutMs: integer(100, 600_000)
      .default(GROUP_LIMITS.requestTimeoutMs)
      .describe('Server-side request timeout, in milliseconds'),
    minFreeBytes: integer(0, 1024 * 1024 * MIB)
      .default(GROUP_LIMITS.minFreeBytes)
      .describe('Free disk space below which only writes that reclaim space are accepted'),
    largeValueCacheBytes: sized(0, 2048 * MIB).describe(
      'Size of the cache for values of 2 to 64 KiB, per Raft group',
    ),
    valueCacheBytes: sized(0, 1024 * MIB).describe(
      'Size of the value cache per Raft group, in bytes',
    ),
  })
  .describe('Resource limits and admission control')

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
    caFile: z
      .string()
      .min(1)
      .optional()
      .describe("Path to the PEM certificate of the server's CA, if that is a private one"),
    partBytes: integer(5 * MIB, 1024 * MIB)
      .default(16 * MIB)
      .describe(
        'Size of the parts of an upload, of which one is kept in memory. A backup can have 10,000 parts',
      ),
  })
  .describe('S3-compatible storage in which this node saves backups of the cluster')

/** The keys of `backup.s3` that name files. */
export const S3_FILE_KEYS = ['secretAccessKeyFile', 'caFile'] as const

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
    expected: flag()
      .default(true)
      .describe("Whether this node warns when the cluster's scheduled backups have stopped"),
  })
  .describe('Scheduled backups, which are off unless directory or s3 is set')

const memoryBytes = sized(256 * MIB, 2 ** 50).describe(
  'The memory by which the node sizes its threads and caches, in bytes. auto is that of the machine, or the limit of its container',
)

/** Returns the values of the base's keys that are `auto`. */
export const autoValuesOf = (sizing: Sizing): Readonly<Record<string, number>> => ({
  memoryBytes: sizing.limits.memoryBytes,
  shards: sizing.shards,
  'limits.maxResponseBytes': sizing.scale(ETCD_LIMITS.maxResponseBytes),
  'limits.largeValueCacheBytes': sizing.scale(GROUP_LIMITS.largeValueCacheBytes),
  'limits.valueCacheBytes': sizing.scale(GROUP_LIMITS.valueCacheBytes),
})

const shards = sized(0, 64).describe(
  'Number of worker threads that run Raft and serve clients. auto uses half of the cores, at most 4, and none with up to two cores. With 0, the main thread does so',
)

const client = listener
  .extend({
    allowedOrigins: z
      .array(origin, { error: 'must be a list of origins, like [https://app.example]' })
      .default([])
      .describe('Origins of the web pages that may call actors over HTTP (CORS)'),
  })
  .describe('Listener for etcd and other gRPC clients. Port 0 picks a free port')

/** The sections of the base to which a service can add keys. */
export type SharedSection = 'cluster' | 'client' | 'limits' | 'debug'

/**
 * The keys of a service: its own at the top level, and those that it adds to sections of the base.
 */
export type AddedKeys = { readonly [Section in 'top' | SharedSection]?: z.ZodRawShape }

/** Returns the schema of a whole file. Its type has only the keys of the base. */
export function configSchemaOf(services: readonly AddedKeys[]) {
  const added = (section: keyof AddedKeys): Record<never, never> =>
    Object.assign({}, ...services.map((keys) => keys[section]))
  const extended = <S extends z.ZodObject>(name: SharedSection, section: S): S =>
    section.extend(added(name)).meta(section.meta() ?? {}) as S
  return z.strictObject({
    cluster: extended('cluster', cluster),
    node: name.describe('Name of this node'),
    data: z.string().min(1).describe('Data directory, relative to this file'),
    client: extended('client', client),
    http: listener
      .extend({
        tls: flag().default(true).describe('Use TLS on this port if the client port does'),
      })
      .describe('Listener for health, metrics and status. Port 0 picks a free port'),
    tls: tls.optional(),
    access,
    links,
    join: join.prefault({}),
    memoryBytes,
    shards,
    log: log.prefault({}),
    raft: raft.prefault({}),
    limits: extended('limits', limits).prefault({}),
    ...added('top'),
    backup: backup.prefault({}),
    debug: extended('debug', debug).prefault({}),
    unsafe: unsafe.prefault({}),
  })
}

/** Returns the schema for a node inside a user's program, which needs no port but its links'. */
export function embeddedSchemaOf(schema: ConfigSchema): ConfigSchema {
  const { shape } = schema
  const optional = (port: z.ZodType<object>) =>
    port.optional().transform((given) => given ?? { ...port.parse({ port: 0 }), isClosed: true })
  const changed: Record<never, never> = {
    client: optional(shape.client),
    http: optional(shape.http),
    access: shape.access.default('open'),
    // The user's program has the main thread, and must not delay the actors' timers.
    shards: shape.shards.prefault(1),
  }
  return schema.extend(changed)
}

export type ConfigSchema = ReturnType<typeof configSchemaOf>
export type BaseConfig = z.output<ConfigSchema> & {
  readonly [Port in 'client' | 'http']: {
    /** The config has left this port out, so it is not opened. The other keys have defaults. */
    readonly isClosed?: true
  }
}
export type TlsConfig = z.output<typeof tls>

export type S3Config = z.output<typeof s3>

/** Returns the values that users' code must not find in its environment. */
export const secretsOf = ({ cluster, join }: BaseConfig): string[] =>
  [cluster.secret, join.ticket || []].flat()
