/**
 * Records the *reach* of a run: which fields of the gRPC messages it has set, and which coverage marks it has met during
 * which calls. `test/reach` compares the reach of many seeds with the protobuf files.
 */

import type { Bytes } from '../../src/base/bytes.ts'
import type { MethodDefinition, ServiceDefinition } from '../../src/rpc/grpc/service.ts'

/** What the calls of one method have reached. */
export interface MethodReach {
  /**
   * The fields that were not at their default, as paths of the generated code's names, such as `request.ops.ttlMs`.
   * A small number also appears with its value, as in `request.mode=1`, because it may be that of an enum.
   */
  readonly fields: readonly string[]
  /** The marks that were reached while such a call was in flight. */
  readonly marks: readonly string[]
}

/** The keys are methods, as `/SERVICE/METHOD`. */
export type Reach = Readonly<Record<string, MethodReach>>

/** A channel reports the messages of one call to this. */
export interface ReachedCall {
  onRequest(message: Bytes): void
  onResponse(message: Bytes): void
  close(): void
}

interface Method {
  readonly definition: MethodDefinition
  readonly fields: Set<string>
  readonly marks: Set<string>
  openCalls: number
}

const MAX_ENUM_VALUE = 15

export class ReachRecorder {
  readonly #methods = new Map<string, Method>()
  readonly #open = new Set<Method>()
  readonly #called = new Map<string, Method>()

  /** Calls of other services are not recorded. */
  constructor(services: readonly ServiceDefinition[]) {
    for (const { fullName, methods } of services) {
      for (const definition of Object.values(methods)) {
        const method: Method = { definition, fields: new Set(), marks: new Set(), openCalls: 0 }
        this.#methods.set(`/${fullName}/${definition.name}`, method)
      }
    }
  }

  open(path: string): ReachedCall | undefined {
    const method = this.#methods.get(path)
    if (method === undefined) return undefined
    const { definition, fields } = method
    method.openCalls++
    this.#open.add(method)
    this.#called.set(path, method)
    return {
      onRequest: (message) => addFields(fields, 'request', definition.requestType.decode(message)),
      onResponse: (message) =>
        addFields(fields, 'response', definition.responseType.decode(message)),
      close: () => {
        if (--method.openCalls === 0) this.#open.delete(method)
      },
    }
  }

  onMark(name: string): void {
    for (const { marks } of this.#open) marks.add(name)
  }

  result(): Reach {
    const entries = [...this.#called].map(([path, { fields, marks }]) => [
      path,
      { fields: [...fields].sort(), marks: [...marks].sort() },
    ])
    return Object.fromEntries(entries)
  }
}

function addFields(fields: Set<string>, path: string, value: unknown): void {
  if (Array.isArray(value)) {
    if (value.length > 0) fields.add(path)
    for (const item of value) addFields(fields, path, item)
  } else if (typeof value === 'object' && value !== null && !(value instanceof Uint8Array)) {
    fields.add(path)
    for (const [name, field] of Object.entries(value)) addField(fields, path, name, field)
  } else {
    if (typeof value === 'number' && value >= 0 && value <= MAX_ENUM_VALUE)
      fields.add(`${path}=${value}`)
    if (value instanceof Uint8Array ? value.length > 0 : value) fields.add(path)
  }
}

/** The generated code keeps the chosen field of a `oneof` as `{ $case, value }`. It counts as set whatever its value. */
function addField(fields: Set<string>, parent: string, name: string, field: unknown): void {
  const { $case: chosen, value = field } = (field ?? {}) as { $case?: string; value?: unknown }
  if (chosen === undefined) {
    addFields(fields, `${parent}.${name}`, field)
    return
  }
  fields.add(`${parent}.${chosen}`)
  addFields(fields, `${parent}.${chosen}`, value)
}
