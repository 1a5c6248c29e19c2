/**
 * Tracks the committed record and collections of every durable actor, from the rows that replicas write.
 *
 * A row counts when the first replica applies it, not when it is durable. A message is sent only after
 * that, so the records never include the effect of a message without its cause.
 */

import { regionActor } from '../../src/actors/flaredb/region/protocol.ts'
import { versionOf } from '../../src/actors/flaredb/rows/keyspace.ts'
import { readVersionRow } from '../../src/actors/flaredb/rows/region.ts'
import { keyText } from '../../src/base/bytes.ts'
import { actorOfRow, parseRow } from '../../src/core/durable/keys.ts'
import { actorRecord, type PendingTimer } from '../../src/core/durable/record.ts'
import { ACTORS_NAMESPACE_ID } from '../../src/core/flaredb/region/actors-namespace.ts'
import { type ActorDefinition, ScopedContext } from '../../src/runtime/index.ts'
import type { StoreOp } from '../../src/storage/store.ts'
import { versionNamespace } from '../engine/checkers/regions/version-observer.ts'
import { hashText, mixWords } from '../engine/world/hash.ts'

interface Committed {
  readonly commitTs: bigint
  readonly text: string
  /** Undefined until a handler has returned, and after a deletion. */
  readonly state: unknown
  readonly messages: number
  readonly timers: number
  /** 1 while the rows of dropped collections are being deleted. */
  readonly sweeps: number
  /** Includes the timers that wait for a retry. */
  readonly tasks: number
  readonly deadLetters: number
  readonly lastEvent: number
  /** When its timers and queues are due, and when it wakes. */
  readonly dueTimesMs: readonly number[]
  readonly repeating: readonly PendingTimer[]
}

/** The rows of an actor's collections by their stored keys, including the deleted ones. */
type Rows = Map<string, { readonly commitTs: bigint; readonly exists: boolean }>

const parseState = (text: string): unknown =>
  text === '' ? undefined : JSON.parse(text, (_, part) => Object.freeze(part))

export class CommittedStates {
  /** A hash of all changes so far. */
  digest = 0
  /** Called for each new state, with its version. */
  onVersion = (_key: string, _commitTs: bigint, _state: unknown): void => {}
  /** By kind and key. */
  readonly #kinds = new Map<string, Map<string, Committed>>()
  /** By `kind/key`. */
  readonly #rows = new Map<string, Rows>()
  readonly #onChange: (actors: readonly string[]) => void

  /** `onChange` is called after each write that changes states or rows, with each actor as `kind/key`. */
  constructor(onChange: (actors: readonly string[]) => void) {
    this.#onChange = onChange
  }

  /** Returns a definition of the same actor, whose writes are observed if it is a region. */
  observe(definition: ActorDefinition): ActorDefinition {
    if (definition.kind !== regionActor.kind) return definition
    return {
      ...definition,
      create: (context) => {
        const overrides = {
          write: (ops: readonly StoreOp[]) => context.write(this.#apply(ops)),
          writeLazily: (ops: readonly StoreOp[]) => context.writeLazily(this.#apply(ops)),
        }
        return definition.create(Object.assign(new ScopedContext(context), overrides))
      },
    }
  }

  statesOf(kind: string): Map<string, unknown> {
    const actors = [...(this.#kinds.get(kind) ?? [])]
    return new Map(actors.flatMap(([key, { state }]) => (state ? [[key, state] as const] : [])))
  }

  /** `name` is `kind/key`. */
  get(name: string): Committed | undefined {
    const slash = name.indexOf('/')
    return this.#kinds.get(name.slice(0, slash))?.get(name.slice(slash + 1))
  }

  /** Includes the rows of dropped collections. `name` is `kind/key`. */
  countRows(name: string): number {
    return [...(this.#rows.get(name)?.values() ?? [])].filter(({ exists }) => exists).length
  }

  /** Returns `kind/key` for all actors, or for those with some pending work. */
  names(having?: 'messages' | 'timers' | 'sweeps' | 'tasks' | 'deadLetters'): string[] {
    return [...this.#kinds].flatMap(([kind, actors]) =>
      [...actors].flatMap(([key, actor]) => (!having || actor[having] > 0 ? `${kind}/${key}` : [])),
    )
  }

  #apply(ops: readonly StoreOp[]): readonly StoreOp[] {
    const changed = new Set<string>()
    for (const op of ops) {
      if (op.type !== 'put' || versionNamespace(op.key) !== ACTORS_NAMESPACE_ID) continue
      const actor = this.#applyVersion(op.key, op.value)
      if (actor !== undefined) changed.add(actor)
    }
    if (changed.size > 0) this.#onChange([...changed])
    return ops
  }

  /** Returns the actor's name if its state or one of its rows has changed. */
  #applyVersion(storeKey: Uint8Array, value: Uint8Array): string | undefined {
    const { key: rowKey, commitTs } = versionOf(storeKey)
    const row = parseRow(rowKey)
    if (row.type !== 'record' && row.type !== 'row') return undefined
    const { kind, key } = actorOfRow(row.actor)
    if (row.type === 'row') return this.#applyRow(`${kind}/${key}`, storeKey, value)
    const actors = this.#kinds.get(kind) ?? new Map<string, Committed>()
    const known = actors.get(key)
    if (known !== undefined && known.commitTs >= commitTs) return undefined
    const version = readVersionRow([storeKey, value])
    if (version.kind !== 'put') return undefined
    const { state: text, outbox, timers, ...record } = actorRecord.decode(version.value)
    // An overflow row has at least one message.
    const messages = outbox.length + record.overflowTo - record.overflowFrom
    const hasChanged = text !== (known?.text ?? '')
    const state = hasChanged ? parseState(text) : known?.state
    const sweeps = Number(record.sweepFrom !== undefined)
    const { deadLetters, lastEvent, wakeMs = 0, queues } = record
    const dueTimesMs = [wakeMs, ...timers.map((t) => t.dueMs), ...queues.map((q) => q.wakeMs)]
    const tasks = record.tasks + timers.filter(({ attempts }) => attempts > 0).length
    const repeating = timers.filter(({ repeat, attempts }) => repeat !== '' && attempts === 0)
    const work = { messages, timers: timers.length, sweeps, tasks, deadLetters, repeating }
    actors.set(key, { commitTs, text, state, lastEvent, dueTimesMs, ...work })
    this.#kinds.set(kind, actors)
    if (!hasChanged) return undefined
    if (state !== undefined) this.onVersion(key, commitTs, state)
    this.digest = mixWords(this.digest, hashText(`${kind}/${key}${text}`))
    return `${kind}/${key}`
  }

  #applyRow(name: string, storeKey: Uint8Array, value: Uint8Array): string | undefined {
    const version = readVersionRow([storeKey, value])
    const { commitTs } = version
    const key = keyText(version.key)
    const rows: Rows = this.#rows.get(name) ?? new Map()
    if ((rows.get(key)?.commitTs ?? 0n) >= commitTs) return undefined
    this.#rows.set(name, rows.set(key, { commitTs, exists: version.kind === 'put' }))
    const text = version.kind === 'put' ? keyText(version.value) : ''
    this.digest = mixWords(this.digest, hashText(key + text))
    return name
  }
}
