/**
 * The main thread's record of users' code that has cost a user thread. The node's threads get it, so
 * that a retry, a timer or a message does not run the same code again.
 */

import type { Log, Meter } from '../../base/ports.ts'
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

  report({ shard, activity, crash }: Abort): void {
    const { spec, log, meter } = this.#deps
    const site = parseSite(activity)
    const { actorKind: kind, key, handler } = site
    const { node } = spec.tree
    const reason =
      crash === undefined
        ? `did not return within ${spec.handlerTimeoutMs} ms on ${node}, and was stopped`
        : `ended its thread on ${node}: ${crash.slice(0, 256)}`
    log.error({ shard, kind, key, handler, reason }, 'handler stopped; replacing its thread')
    const labels = Object.entries({ kind, handler }).map(
      ([name, value]) => `${name}="${value.replace(/["\\]/g, '\\$&').replaceAll('\n', '\\n')}"`,
    )
    meter.count(`plasma_actor_stopped_handlers_total{${labels.join(',')}}`)
    const incident = { ...site, reason }
    const { incidents } = spec
    this.#publish([...incidents.current, incident].slice(-MAX_INCIDENTS))
    const expire = (): void => this.#publish(incidents.current.filter((kept) => kept !== incident))
    setTimeout(expire, KEEP_MS).unref()
  }

  #publish(current: readonly Incident[]): void {
    this.#deps.spec.incidents.current = current
    void this.#shards?.requestAll(INCIDENTS, current)
  }
}
