/** Who lives on a node and what follows when one throws: the supervision tree as data, and how to make each kind. */

import type { ActorKind } from '../runtime/actor.ts'
import type { ChildSpec, RestartPolicy, SupervisionTree } from '../runtime/supervision.ts'
import { raftGroupKind } from './chainfire/group/behavior.ts'
import { leaseExpirerKind } from './chainfire/lease-expirer/behavior.ts'
import { watchHubKind } from './chainfire/watch-hub/behavior.ts'
import { watchDoorKind } from './chainfire/watch-server/behavior.ts'
import { pulseKind } from './failure-detector/behavior.ts'
import { clockKind } from './flaredb/clock/behavior.ts'
import {
  CLOCK,
  type FlareOptions,
  PLACEMENT_DRIVER,
  SYSTEM,
  TIMESTAMP_ORACLE,
} from './flaredb/options.ts'
import { placementDriverKind } from './flaredb/placement-driver/behavior.ts'
import { regionKind } from './flaredb/region/behavior.ts'
import { REGION } from './flaredb/region/replica.ts'
import { REGION_KEEPER, regionKeeperKind } from './flaredb/region-supervisor/behavior.ts'
import { STORE, storeKind } from './flaredb/store/behavior.ts'
import { timestampOracleKind } from './flaredb/timestamp-oracle/behavior.ts'
import { auditKind } from './iam/audit/behavior.ts'
import { AUDIT } from './iam/audit/options.ts'
import type { TreeOptions, TreePorts } from './options.ts'
import { SENDS, SNAPSHOT_GATE, snapshotGateKind } from './raft-host/snapshot-limiter/behavior.ts'

const RESTART: RestartPolicy = { delayMs: 50, maxDelayMs: 5000, intensity: 10, periodMs: 60_000 }

/** Children in start order. */
export function supervisionTree(options: TreeOptions): SupervisionTree {
  const { groups, flare, audit, node } = options
  const system = [SYSTEM]
  const child = (kind: string, rest: Omit<ChildSpec, 'kind' | 'restart'>): ChildSpec => ({
    kind,
    restart: RESTART,
    ...rest,
  })
  return [
    child('pulse', { placement: 'each-shard', keys: [] }),
    child(SNAPSHOT_GATE, { placement: 'main', keys: [SENDS] }),
    child('watch-door', { placement: 'each-shard', keys: [] }),
    child('watch-hub', { placement: 'key', keys: groups }),
    child('lease-expirer', { placement: 'key', keys: groups }),
    ...(flare === undefined
      ? []
      : [
          child(CLOCK, { placement: 'each-shard', keys: [] }),
          child(TIMESTAMP_ORACLE, { placement: 'key', keys: system }),
          child(PLACEMENT_DRIVER, { placement: 'key', keys: system }),
        ]),
    child('raft-group', {
      placement: 'key',
      keys: groups,
      takesAlong: ['lease-expirer', 'watch-hub', TIMESTAMP_ORACLE, PLACEMENT_DRIVER],
    }),
    ...(flare === undefined
      ? []
      : [
          child(STORE, { placement: 'main', keys: [node] }),
          child(REGION, { placement: 'key', keys: [] }),
          child(REGION_KEEPER, { placement: 'each-shard', keys: [] }),
        ]),
    ...(audit === undefined ? [] : [child(AUDIT, { placement: 'key', keys: [node] })]),
  ]
}

export function actorKinds(options: TreeOptions, ports: TreePorts): readonly ActorKind[] {
  return [
    pulseKind(options),
    snapshotGateKind(),
    watchDoorKind(options),
    watchHubKind(options),
    leaseExpirerKind(options),
    raftGroupKind(options, ports),
    ...(options.flare === undefined ? [] : flareKinds(options, ports, options.flare)),
    ...(options.audit === undefined ? [] : [auditKind(options, ports, options.audit)]),
  ]
}

function flareKinds(
  options: TreeOptions,
  ports: TreePorts,
  flare: FlareOptions,
): readonly ActorKind[] {
  return [
    clockKind(options, flare.clock),
    timestampOracleKind(options, flare.oracle),
    placementDriverKind(options, flare),
    storeKind(options, flare, ports),
    regionKind(options, ports),
    regionKeeperKind(),
  ]
}
