/** `flaredb.v1.Admin`: namespaces, regions, stores and time. */

import { nodeName } from '../../base/ids.ts'
import { MAX_STAMPS } from '../../core/flaredb/oracle/oracle.ts'
import { DEFAULT_NAMESPACE } from '../../core/flaredb/placement/namespaces.ts'
import type { RegionAction } from '../../core/flaredb/placement/types.ts'
import { type RegionId, regionId } from '../../core/flaredb/region/types.ts'
import { type Call, type Method, service } from '../../rpc/grpc/service.ts'
import type { Status } from '../../rpc/grpc/status.ts'
import { AdminDefinition, NamespaceMode, StoreState } from '../../rpc/proto/flaredb/v1/flaredb.ts'
import { toNumber } from '../chainfire/kv-requests.ts'
import type { AsyncFlareRouter, Outcome } from '../flaredb/router/async-router.ts'
import type { Gate } from '../gate/gate.ts'
import { SET_LIMITS } from '../gate/rules/flare.ts'
import { checkCount, checkEnum, checkKey } from './checks.ts'
import { digestsOf } from './digest-shapes.ts'
import { REGIONS_MAX, SCAN_DEFAULT, SPLIT_KEYS_MAX } from './limits.ts'
import { within } from './patience.ts'
import { modeInfoOf, modeOf, namespaceOf, regionOf, stateOf, storeOf } from './shapes.ts'
import { invalid, statusOf } from './statuses.ts'
import { TimestampRequests } from './timestamp-requests.ts'

export function adminService(flare: AsyncFlareRouter, gate: Gate): readonly Method[] {
  const timestamps = new TimestampRequests()
  return service(AdminDefinition, {
    async namespaces({ name }, call) {
      const told = await within(flare, call).namespaces(name === '' ? undefined : name)
      if (!told.ok) return statusOf(told.problem)
      return {
        namespaces: told.value.map(({ namespace, ...view }) => namespaceOf(namespace, view)),
      }
    },

    async createNamespace({ name, mode }, call) {
      if (!NAME.test(name))
        return invalid(`a namespace cannot be named ${JSON.stringify(name)}: ${NAMES}`)
      const refused = checkEnum('mode', mode, NamespaceMode)
      if (refused) return refused
      const made = await within(flare, call).createNamespace(name, modeOf(mode))
      return made.ok ? { namespace: namespaceOf(made.value) } : statusOf(made.problem)
    },

    async getMode({ namespace }, call) {
      const told = await within(flare, call).namespaces(namespace || DEFAULT_NAMESPACE)
      if (!told.ok) return statusOf(told.problem)
      return { mode: told.value[0]?.namespace.mode ?? '' }
    },

    async updateNamespaceMode({ namespace, mode }, call) {
      if (namespace === '') return invalid('which namespace is to change? its name is empty')
      if (mode !== 'strong' && mode !== 'eventual') {
        return invalid(`a mode is strong or eventual, not ${JSON.stringify(mode)}`)
      }
      const done = await within(flare, call).turnNamespace(namespace, mode)
      return done.ok ? modeInfoOf(done.value) : statusOf(done.problem)
    },

    async listNamespaceModes(_, call) {
      const told = await within(flare, call).namespaces(undefined)
      return told.ok ? { namespaces: told.value.map(modeInfoOf) } : statusOf(told.problem)
    },

    async limitNamespace({ name, maxBytes, maxKeys }, call) {
      if ((maxBytes ?? 0n) > HIGHEST || (maxKeys ?? 0n) > HIGHEST)
        return invalid(`a limit is a number up to ${HIGHEST}; 0 stands for none`)
      const bytes = maxBytes === undefined ? undefined : Number(maxBytes)
      const keys = maxKeys === undefined ? undefined : Number(maxKeys)
      const done = await within(flare, call).limitNamespace(name, { bytes, keys })
      if (!done.ok) return statusOf(done.problem)
      const { namespace, ...view } = done.value
      return { namespace: namespaceOf(namespace, view) }
    },

    async dropNamespace({ name }, call) {
      // Dropping a namespace and creating it again would remove its limits.
      const unlessLimited = gate.authorizer?.allows(call, SET_LIMITS) === false
      return doneOr(await within(flare, call).dropNamespace(name, unlessLimited))
    },

    async regions({ namespace, from, limit: wanted }, call) {
      const limit = wanted === 0 ? SCAN_DEFAULT : wanted
      const refused = checkCount('regions', limit, REGIONS_MAX)
      if (refused) return refused
      const page = await within(flare, call).regions(namespace, idOf(from), limit)
      if (!page.ok) return statusOf(page.problem)
      const { regions, next } = page.value
      return { regions: regions.map(regionOf), next: BigInt(next ?? 0) }
    },

    async split({ region, keys }, call) {
      if (keys.length > SPLIT_KEYS_MAX) {
        return invalid(`${keys.length} keys to split at are too many; ${SPLIT_KEYS_MAX} at most`)
      }
      for (const key of keys) {
        const refused = checkKey(key)
        if (refused) return refused
      }
      return act(call, region, { action: 'split', keys })
    },

    transfer: ({ region, to }, call) => act(call, region, { action: 'transfer', to: nodeName(to) }),

    move: ({ region, from, to }, call) =>
      act(call, region, { action: 'move', from: nodeName(from), to: nodeName(to) }),

    merge: ({ region, into }, call) => act(call, region, { action: 'merge', into: idOf(into) }),

    async explain({ region }, call) {
      const told = await within(flare, call).explain(idOf(region))
      if (!told.ok) return statusOf(told.problem)
      return { region: regionOf(told.value.region), verdicts: told.value.verdicts }
    },

    async digest({ region }, call) {
      const told = await within(flare, call).digest(idOf(region))
      return told.ok ? digestsOf(told.value) : statusOf(told.problem)
    },

    async stores(_, call) {
      const told = await within(flare, call).stores()
      if (!told.ok) return statusOf(told.problem)
      const { stores, driver, driverEpoch } = told.value
      return { stores: stores.map(storeOf), driver, driverEpoch: BigInt(driverEpoch) }
    },

    async setStore({ name, state }, call) {
      const refused = checkEnum('state', state, StoreState)
      if (refused) return refused
      return doneOr(await within(flare, call).setStore(nodeName(name), stateOf(state)))
    },

    async timestamps({ count: wanted }, call) {
      const count = wanted === 0 ? 1 : wanted
      const refused = checkCount('timestamps', count, MAX_STAMPS)
      if (refused) return refused
      const drawn = await timestamps.draw(within(flare, call), count)
      return drawn.ok ? drawn.value : statusOf(drawn.problem)
    },
  })

  async function act(call: Call, region: bigint, action: RegionAction): Promise<Nothing | Status> {
    return doneOr(await within(flare, call).actOnRegion(idOf(region), action))
  }
}

type Nothing = Readonly<Record<string, never>>

/** Whole numbers without gaps end here. */
const HIGHEST = BigInt(Number.MAX_SAFE_INTEGER)

const NAME = /^[a-z0-9][a-z0-9._-]{0,63}$/
const NAMES = 'lower-case letters, digits, dots, dashes and underscores, 1 to 64 of them'

const idOf = (id: bigint): RegionId => regionId(toNumber(id))

const doneOr = (done: Outcome<void>): Nothing | Status => (done.ok ? {} : statusOf(done.problem))
