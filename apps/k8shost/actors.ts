/**
 * The desired and observed state of control planes. Tenants call a `cluster`. The server calls only
 * the `registry`, which belongs to the system, and the two exchange messages.
 */

import {
  ApplicationError,
  type DurableContext,
  defineDurableActor,
  handler,
  internalHandler,
  query,
  z,
} from 'plasma-cluster/actors'
import { CLUSTER_RESOURCE, MAX_PLANES, parseKey, REGISTRY_KEY, REGISTRY_KIND } from './names.ts'

const CLUSTER_KIND = 'k8s-cluster'
/** The server sends a heartbeat three times as often. */
const SERVER_TIMEOUT_MS = 30_000
/** No limit counts rejected control planes, so they must not accumulate. */
export const REJECTED_TTL_MS = 300_000
const NO_SERVER = 'k8shost-server is not running or cannot reach Plasma'
/** A retry would come after later messages, and undo them. */
const NO_RETRY = { attempts: 1 }

const status = z.object({
  phase: z.enum(['pending', 'rejected', 'starting', 'ready', 'degraded', 'unknown', 'deleting']),
  /** The current problem, or the latest crash of a component that has not been stable since. */
  error: z.string().max(1024),
  id: z.string().max(16).optional(),
  url: z.string().max(300).optional(),
  /** The CA certificate of the API server, in PEM. */
  ca: z.string().max(4096).optional(),
})
export type Status = z.infer<typeof status>

const limits = z.object({
  total: z.number().int().min(1).max(MAX_PLANES),
  perProject: z.number().int().min(1),
})

const entry = z.object({ id: z.string(), key: z.string(), deleting: z.boolean() })
export type Entry = z.infer<typeof entry>

export const cluster = defineDurableActor({
  kind: CLUSTER_KIND,
  iam: {
    resource: CLUSTER_RESOURCE,
    read: 'k8s:cluster:get',
    actions: { create: 'k8s:cluster:create', delete: 'k8s:cluster:delete' },
  },
  retry: NO_RETRY,
  state: z.object({ status: status.nullable().default(null) }),
  timers: {
    expire(state, _, context) {
      if (state.status?.phase === 'rejected') context.deleteSelf()
    },
  },
  handlers: {
    /** Returns false if it exists. After a rejection, it tries again. */
    create: handler(z.void(), (state, _, context) => {
      if (parseKey(context.self.key) === undefined)
        throw new ApplicationError(
          'invalid-name',
          'the name is invalid; use ORG/PROJECT/NAME, each of up to 63 lowercase letters, digits and inner dashes',
        )
      if (state.status !== null && state.status.phase !== 'rejected') return false
      state.status = { phase: 'pending', error: '' }
      tellRegistry(context, 'add')
      return true
    }),
    /** Returns false if it does not exist. */
    delete: handler(z.void(), (state, _, context) => {
      if (state.status === null) {
        context.deleteSelf()
        return false
      }
      if (state.status.phase !== 'deleting') tellRegistry(context, 'remove')
      state.status = { ...state.status, phase: 'deleting' }
      return true
    }),
    observed: internalHandler(status, (state, next, context) => {
      requireRegistry(context)
      const isDeleting = state.status?.phase === 'deleting'
      state.status = { ...state.status, ...next, ...(isDeleting && { phase: 'deleting' }) }
      if (state.status.phase === 'rejected') context.setTimer('expire', REJECTED_TTL_MS)
    }),
    removed: internalHandler(z.void(), (_state, _, context) => {
      requireRegistry(context)
      context.deleteSelf()
    }),
  },
})

const registryState = z.object({
  planes: z.array(entry).default([]),
  /** From the latest heartbeat. */
  limits: limits.nullable().default(null),
  online: z.boolean().default(false),
  /** Counts the times that the server was lost. It must then report every status again. */
  epoch: z.number().default(0),
  lastId: z.number().default(0),
})
type RegistryState = z.infer<typeof registryState>

/** Tells the server to call `get`. */
const events = { changed: z.void() }

export const registry = defineDurableActor({
  kind: REGISTRY_KIND,
  state: registryState,
  retry: NO_RETRY,
  events,
  timers: { timeout: (state, _, context) => loseServer(state, context) },
  handlers: {
    get: query(z.void(), ({ planes, epoch, online }, _, { lastEvent }) => ({
      planes,
      epoch,
      online,
      lastEvent,
    })),
    add: internalHandler(z.void(), (state, _, context) => {
      const key = senderKey(context)
      const error = rejectionOf(state, key)
      if (error !== undefined) return tellCluster(context, key, { phase: 'rejected', error })
      // Based on the time, so that an ID is not used again after a restore from a backup.
      state.lastId = Math.max(state.lastId + 1, Math.floor(context.nowMs))
      const id = state.lastId.toString(36)
      state.planes.push({ id, key, deleting: false })
      context.emit('changed')
      tellCluster(context, key, { phase: 'pending', id, error: state.online ? '' : NO_SERVER })
    }),
    remove: internalHandler(z.void(), (state, _, context) => {
      const key = senderKey(context)
      const plane = state.planes.find((each) => each.key === key)
      if (plane === undefined) return tellCluster(context, key, 'removed')
      plane.deleting = true
      context.emit('changed')
    }),
    heartbeat: handler(limits, (state, given, context) => {
      state.limits = given
      if (!state.online) context.emit('changed')
      state.online = true
      context.setTimer('timeout', SERVER_TIMEOUT_MS)
    }),
    leave: handler(z.void(), (state, _, context) => {
      context.cancelTimer('timeout')
      loseServer(state, context)
    }),
    report: handler(z.object({ id: z.string(), status }), (state, { id, status }, context) => {
      const plane = state.planes.find((each) => each.id === id)
      if (plane !== undefined && state.online) tellCluster(context, plane.key, status)
    }),
    /** The server has removed everything that belonged to the control plane. */
    cleaned: handler(z.object({ id: z.string() }), (state, { id }, context) => {
      const plane = state.planes.find((each) => each.id === id && each.deleting)
      if (plane === undefined) return
      state.planes = state.planes.filter((each) => each.id !== id)
      context.emit('changed')
      tellCluster(context, plane.key, 'removed')
    }),
  },
})

function rejectionOf({ limits, planes }: RegistryState, key: string): string | undefined {
  if (limits === null) return `${NO_SERVER}; ask an administrator`
  const project = key.slice(0, key.lastIndexOf('/') + 1)
  const fix = 'delete one, or ask an administrator to raise'
  if (planes.filter((each) => each.key.startsWith(project)).length >= limits.perProject) {
    return `the project has reached its limit of ${limits.perProject} control planes; ${fix} limits.perProject`
  }
  if (planes.length < limits.total) return undefined
  return `the server has reached its limit of ${limits.total} control planes; ${fix} limits.total`
}

function loseServer(
  state: RegistryState,
  context: DurableContext<never, Record<never, never>, typeof events>,
): void {
  state.online = false
  state.epoch++
  context.emit('changed')
  for (const { key } of state.planes) {
    tellCluster(context, key, { phase: 'unknown', error: NO_SERVER })
  }
}

function requireRegistry({ sender }: DurableContext<never>): void {
  if (sender?.kind === REGISTRY_KIND && sender.key === REGISTRY_KEY) return
  throw new ApplicationError('wrong-sender', 'only the registry may send this message')
}

function senderKey({ sender }: DurableContext<never>): string {
  if (sender?.kind === CLUSTER_KIND) return sender.key
  throw new ApplicationError('wrong-sender', 'only a cluster may send this message')
}

function tellRegistry(context: DurableContext<never>, message: 'add' | 'remove'): void {
  context.send(registry, REGISTRY_KEY)[message]()
}

function tellCluster(context: DurableContext<never>, key: string, news: Status | 'removed'): void {
  if (news === 'removed') context.send(cluster, key).removed()
  else context.send(cluster, key).observed(news)
}
