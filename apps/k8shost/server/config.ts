/** The config of k8shost-server. See docs/reference/k8shost.md. */

import { isIP } from 'node:net'
import { dirname, resolve } from 'node:path'
import { z } from 'plasma-cluster/actors'
import {
  CommandError,
  clusterSection,
  connectOptionsOfSection,
  findProgram,
  loadConfigFile,
} from 'plasma-cluster/cli'
import type { ConnectOptions } from 'plasma-cluster/client'
import { MAX_PLANES } from '../names.ts'

export const PROGRAMS = ['kube-apiserver', 'kube-controller-manager', 'kube-scheduler'] as const
export type Program = (typeof PROGRAMS)[number]

/** The path of a Unix socket has at most 103 bytes on macOS, and the server appends up to 32. */
const MAX_DATA_BYTES = 71

const integer = (max: number, initial: number) => {
  const error = `must be an integer from 1 to ${max}`
  return z.int({ error }).min(1, { error }).max(max, { error }).default(initial)
}
const isWildcard = (host: string): boolean => host === '0.0.0.0' || host === '::'

export const isAdvertisable = (host: string): boolean =>
  isIP(host) === 0 ? z.hostname().safeParse(host).success : !isWildcard(host)

const schema = z
  .strictObject({
    cluster: clusterSection,
    data: z.string().min(1).default('./data'),
    host: z
      .string()
      .refine((host) => isIP(host) !== 0, 'must be an IP address, such as 0.0.0.0')
      .default('127.0.0.1'),
    advertise: z
      .string()
      .refine(isAdvertisable, 'must be the host name or IP address that clients use')
      .optional(),
    ports: z
      .strictObject({ first: integer(65_535, 6443), last: integer(65_535, 6542) })
      .refine(({ first, last }) => first <= last, 'the first port must not be above the last port')
      .prefault({}),
    limits: z
      .strictObject({ total: integer(MAX_PLANES, 8), perProject: integer(MAX_PLANES, 2) })
      .prefault({}),
    workerNetworks: z
      .array(z.union([z.cidrv4(), z.cidrv6()], { error: 'must be a network, such as 10.1.0.0/16' }))
      .default([]),
    programs: z.partialRecord(z.enum(PROGRAMS), z.string().min(1)).default({}),
  })
  .refine(({ host, advertise }) => advertise !== undefined || !isWildcard(host), {
    path: ['host'],
    error: 'is a wildcard, so also set advertise to the address that clients use',
  })

export interface ServerConfig {
  readonly cluster: ConnectOptions
  /** An absolute path. */
  readonly data: string
  readonly host: string
  readonly advertise: string
  readonly ports: { readonly first: number; readonly last: number }
  readonly limits: { readonly total: number; readonly perProject: number }
  /** In CIDR notation. */
  readonly workerNetworks: readonly string[]
  /** Absolute paths. */
  readonly programs: Readonly<Record<Program, string>>
}

/** Throws an error for `reportError` if the file is invalid or a program is missing. */
export function loadServerConfig(file: string): ServerConfig {
  const given = loadConfigFile(file, schema)
  const data = resolve(dirname(file), given.data)
  if (Buffer.byteLength(data) > MAX_DATA_BYTES) {
    throw new CommandError(
      `${file}: data ${data} is too long for the Unix sockets in it; choose a path of at most ${MAX_DATA_BYTES} bytes`,
    )
  }
  const programs = PROGRAMS.map((name) => {
    const path = given.programs[name]
    const found = findProgram(path === undefined ? name : resolve(dirname(file), path))
    if (found !== undefined) return [name, found]
    throw new CommandError(
      `${path === undefined ? `${name} is not on the PATH` : `${path} is not an executable file`}; ` +
        'install Kubernetes with "micromamba install -c conda-forge kubernetes-server" or from ' +
        `https://kubernetes.io/releases/download/, or set programs.${name} in ${file}`,
    )
  })
  return {
    ...given,
    cluster: connectOptionsOfSection(given.cluster, file),
    data,
    advertise: given.advertise ?? given.host,
    programs: Object.fromEntries(programs),
  }
}

/** The address at which this machine reaches the API servers. */
export const localHostOf = ({ host }: ServerConfig): string =>
  isWildcard(host) ? '127.0.0.1' : host

/** The names in the API servers' certificates. */
export const hostsOf = (config: ServerConfig): readonly string[] => [
  config.advertise,
  localHostOf(config),
]

export const urlOf = (host: string, port: number): string =>
  `https://${isIP(host) === 6 ? `[${host}]` : host}:${port}`
