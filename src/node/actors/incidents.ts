/**
 * The main thread's record of users' code that has cost a worker thread. All threads of all nodes
 * get it, so that a retry, a timer or a message does not run the same code again.
 */

import { stuckHandlersActor } from '../../actors/user/protocol.ts'
import type { Log, Meter } from '../../base/ports.ts'
import { nodesOf, type Roster } from '../../core/membership/roster.ts'
import { type ActorDefinition, defineActor } from '../../runtime/index.ts'
import type { NodeShards } from '../../runtime/threads/node-shards.ts'
import type { Abort } from '../../runtime/threads/shard-supervisor.ts'
import type { NodeSpec } from '../spec.ts'
import { type Incident, parseSite } from './guard.ts'

/** The shard request that delivers the current incidents. */
export const INCIDENTS = 'incidents'

const KEEP_MS = 600_000
const MAX_INCIDENTS = 256

export interface IncidentLogDeps {
  readonly spec: NodeSpec
  readonly log: Log
  readonly meter: Meter
  roster(): Roster | undefined
}

export class IncidentLog {
  readonly #deps: IncidentLogDeps
  #shards: NodeShards | undefined

  constructor(deps: IncidentLogDeps) {
    this.#deps = deps
  }

  attach(shards: NodeShards): void {
    this.#shards = shards
    this.#publish(this.#deps.spec.incidents.current)
  }

  /** Records the end of one of this node's threads, and tells the other nodes. */
  report({ shard, activity, crash }: Abort): void {
    const { spec, log, meter, roster } = this.#deps
    const site = parseSite(activity)
    const { actorKind: kind, key, handler } = site
    const { node } = spec.tree
    const reason =
      crash === undefined
        ? `did not return within ${spec.handlerTimeoutMs} ms on ${node}, and was stopped`
        : `ended its thread on ${node}: ${crash.slice(0, 256)}`
    log.error({ shard, kind, key, handler, reason }, 'handler stopped; replacing its thread')
    const labels = Object.entries({ kind, key, handler }).map(
      ([name, value]) => `${name}="${value.replace(/["\\]/g, '\\$&').replaceAll('\n', '\\n')}"`,
    )
    meter.count(`plasma_actor_stopped_handlers_total{${labels.join(',')}}`)
    this.add({ ...site, reason })
    const members = roster()
    for (const peer of members === undefined ? [] : nodesOf(members)) {
      if (peer === node) continue
      const to = stuckHandlersActor.ref(peer, '')
      this.#shards?.external.send(to, { kind: 'stopped', ...site, reason })
    }
  }

  add(incident: Incident): void {
    const { incidents } = this.#deps.spec
    const isSame = ({ actorKind, key, handler, checksum }: Incident): boolean =>
      actorKind === incident.actorKind &&
      key === incident.key &&
      handler === incident.handler &&
      checksum === incident.checksum
    if (incidents.current.some(isSame)) return
    this.#publish([...incidents.current, incident].slice(-MAX_INCIDENTS))
    const expire = (): void => this.#publish(incidents.current.filter((kept) => kept !== incident))
    setTimeout(expire, KEEP_MS).unref()
  }

  #publish(current: readonly Incident[]): void {
    this.#deps.spec.incidents.current = current
    void this.#shards?.requestAll(INCIDENTS, current)
  }
}

/** Receives the other nodes' incidents. It runs on the main thread, which alone has a `log`. */
export const defineIncidentReceiver = (log: IncidentLog | undefined): ActorDefinition =>
  defineActor({
    ...stuckHandlersActor,
    placement: 'main',
    keys: [''],
    create: () => ({ handlers: { stopped: ({ kind: _, ...incident }) => log?.add(incident) } }),
  })
