/** FlareDB's services: rows by their namespace, `flare:row:read` on `namespace/orders` and its like; the rest by what it is. */

import { DEFAULT_NAMESPACE } from '../../../core/flaredb/placement/namespaces.ts'
import {
  AdminDefinition,
  KvCasDefinition,
  KvDefinition,
  KvRawDefinition,
  TxnDefinition,
} from '../../../rpc/proto/flaredb/v1/flaredb.ts'
import { TIMESTAMPS_BULK_ABOVE } from '../../flaredb/limits.ts'
import { onSystem, PROVEN, type Rule, rulesFor, SYSTEM_ITSELF, type Wanted } from './rule.ts'

const on = (action: string, namespace: string): Wanted => ({
  action,
  resource: { kind: 'namespace', id: namespace || DEFAULT_NAMESPACE },
})

const rows =
  (verb: string): Rule<{ readonly namespace: string }> =>
  ({ namespace }) => [on(`flare:row:${verb}`, namespace)]

const named =
  (verb: string): Rule<{ readonly name: string }> =>
  ({ name }) => [on(`flare:namespace:${verb}`, name)]

const read = rows('read')
const write = rows('write')
const seeRegions = onSystem('flare:region:read')
const moveRegions = onSystem('flare:region:move')

/** Limits protect the cluster from the owner of a namespace, so they belong to the system. */
export const SET_LIMITS: Wanted = { action: 'flare:namespace:update', resource: SYSTEM_ITSELF }

export const FLARE_RULES = [
  ...rulesFor(KvRawDefinition, {
    rawPut: write,
    rawGet: read,
    rawScan: read,
    rawDelete: write,
    rawBatchGet: read,
    rawBatchWrite: write,
  }),
  ...rulesFor(KvCasDefinition, { compareAndSwap: write, get: read, scan: read, delete: write }),
  ...rulesFor(KvDefinition, {
    get: read,
    put: write,
    delete: write,
    batch: write,
    scan: read,
    deleteRange: write,
    checksum: read,
    watch: (request) => [...rows('watch')(request), ...(request.previous ? read(request) : [])],
  }),
  ...rulesFor(TxnDefinition, {
    begin: PROVEN,
    get: read,
    scan: read,
    commit: ({ mutations }) =>
      [...new Set(mutations.map(({ namespace }) => namespace))].map((namespace) =>
        on('flare:row:write', namespace),
      ),
  }),
  ...rulesFor(AdminDefinition, {
    // All of them, or one by its name.
    namespaces: ({ name }) =>
      name === '' ? onSystem('flare:namespace:read')(name) : [on('flare:namespace:read', name)],
    createNamespace: named('create'),
    dropNamespace: named('drop'),
    limitNamespace: () => [SET_LIMITS],
    getMode: ({ namespace }) => [on('flare:namespace:read', namespace)],
    updateNamespaceMode: ({ namespace }) => [on('flare:namespace:update', namespace)],
    listNamespaceModes: onSystem('flare:namespace:read'),
    regions: seeRegions,
    split: moveRegions,
    transfer: moveRegions,
    move: moveRegions,
    merge: moveRegions,
    explain: seeRegions,
    digest: seeRegions,
    stores: onSystem('flare:store:read'),
    setStore: onSystem('flare:store:update'),
    timestamps: ({ count }) =>
      count > TIMESTAMPS_BULK_ABOVE ? onSystem('flare:timestamp:reserve')(count) : [],
  }),
]
