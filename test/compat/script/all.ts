/** The scripts of the differential test. Each runs on its own new clusters. */

import { unlessInstalled } from '../../support/etcd.ts'
import type { Step } from '../steps.ts'
import { AUTH } from './auth.ts'
import { compactionScript } from './compaction.ts'
import { EDGES } from './edges.ts'
import { ENDPOINT, HTTP } from './endpoint.ts'
import { ERRORS } from './errors.ts'
import { JSON_GATEWAY } from './json.ts'
import { KV } from './kv.ts'
import { LEASE } from './lease.ts'
import { electionScript, LOCK } from './lock.ts'
import { MAINTENANCE, QUOTA_BYTES } from './maintenance.ts'
import { MEMBER } from './member.ts'
import { NPM_CLIENT } from './npm-etcd3.ts'
import { PYTHON_CLIENT, PYTHON_ETCD3 } from './python-etcd3.ts'
import { SNAPSHOT } from './snapshot.ts'
import { SURFACE } from './surface.ts'
import { TOOLS } from './tools.ts'
import { TXN } from './txn.ts'
import { watchScript } from './watch.ts'

export interface Section {
  readonly name: string
  /** Builds the steps for a store at this revision. */
  steps(revision: number): readonly Step[]
}

export interface Script {
  readonly name: string
  /** They run in order, on one store. */
  readonly sections: readonly Section[]
  /** The size of both clusters. Default: 1. */
  readonly members?: 1 | 3
  readonly skip?: string | false
  /** See `Target.json`. */
  readonly json?: boolean
  readonly etcdFlags?: readonly string[]
  /** Plasma's settings, as `key=value`. */
  readonly sets?: readonly string[]
  /** Each variant runs on its own Plasma cluster. Default: at the leader, with 0 shards. */
  readonly variants?: readonly Variant[]
}

export interface Variant {
  readonly at: 'leader' | 'follower'
  readonly shards: number
}

/** Prefer a section here to a new script, which costs the start of two clusters. */
const MAIN: readonly Section[] = [
  { name: 'kv', steps: () => KV },
  { name: 'txn', steps: () => TXN },
  { name: 'watch', steps: watchScript },
  { name: 'lease', steps: () => LEASE },
  { name: 'lock', steps: () => LOCK },
  { name: 'election', steps: electionScript },
  { name: 'errors', steps: () => ERRORS },
  { name: 'compaction', steps: compactionScript },
  { name: 'surface', steps: () => SURFACE },
  { name: 'auth', steps: () => AUTH },
]

/** Reads through etcdctl would only repeat the run over gRPC. */
const withoutCtlReads = ({ name, steps }: Section): Section => ({
  name,
  steps: (revision) =>
    steps(revision).filter(
      (step) => step.kind !== 'ctl' || !/^(get|watch)$/.test(step.args[0] ?? ''),
    ),
})

/** With the default cost, a login can time out on a busy machine. */
const FAST_BCRYPT = '--bcrypt-cost=4'

export const SCRIPTS: readonly Script[] = [
  {
    name: 'main',
    sections: [
      ...MAIN,
      { name: 'endpoint', steps: () => ENDPOINT },
      { name: 'http', steps: () => HTTP },
    ],
    members: 3,
    etcdFlags: [FAST_BCRYPT],
    variants: [
      { at: 'leader', shards: 0 },
      { at: 'follower', shards: 2 },
    ],
  },
  {
    name: 'tools',
    sections: [
      { name: 'member', steps: () => MEMBER },
      { name: 'edges', steps: () => EDGES },
      { name: 'snapshot', steps: () => SNAPSHOT },
      { name: 'tools', steps: () => TOOLS },
    ],
  },
  {
    name: 'maintenance',
    sections: [{ name: 'maintenance', steps: () => MAINTENANCE }],
    members: 3,
    etcdFlags: [`--quota-backend-bytes=${QUOTA_BYTES}`],
    sets: [`limits.quotaBytes=${QUOTA_BYTES}`],
  },
  {
    name: 'JSON',
    sections: [...MAIN.map(withoutCtlReads), { name: 'json', steps: () => JSON_GATEWAY }],
    etcdFlags: [FAST_BCRYPT],
    json: true,
  },
  {
    name: 'clients',
    skip: unlessInstalled(PYTHON_ETCD3),
    sections: [
      { name: 'npm-etcd3', steps: () => NPM_CLIENT },
      { name: 'python-etcd3', steps: () => PYTHON_CLIENT },
    ],
  },
]
