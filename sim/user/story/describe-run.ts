/** Describes one run of a handler: its input and sender, and everything that it did besides changing the state. */

import type { Intercept } from '../../../src/actors/durable/code/invoke.ts'
import type { DurableActor } from '../../../src/actors/durable/definition.ts'
import { type Bytes, keyBytes } from '../../../src/base/bytes.ts'
import { parseJson } from '../../../src/base/json.ts'
import { decodeRowKey } from '../../../src/core/durable/collection-keys.ts'
import { CONNECT, CONNECTIONS, DISCONNECT } from '../../../src/core/durable/connections.ts'
import { DEFERRED } from '../../../src/core/durable/deferred.ts'
import { PROBE } from '../../../src/core/durable/deletion.ts'
import { collectionRange, parseRow } from '../../../src/core/durable/keys.ts'
import {
  type ActorRecord,
  eventRecord,
  type PendingTimer,
  rowRecord,
  taskRecord,
} from '../../../src/core/durable/record.ts'
import type { Invocation, InvocationResult } from '../../../src/core/durable/run.ts'
import type { Connection } from '../../../src/core/durable/types.ts'
import { nameOf } from '../states.ts'
import { isWorkflow } from '../workflows.ts'
import { describeSteps } from './describe-steps.ts'
import type { Entry } from './journal.ts'
import { type Named, show, showChanges, showDuration, showJson, showNamed } from './values.ts'

const MAX_NOTES = 12
const MAX_FRAMES = 3

const HOOKS = new Map([
  [CONNECT, 'onConnect'],
  [DISCONNECT, 'onDisconnect'],
])

export const showHandler = (handler: string): string => HOOKS.get(handler) ?? handler

type Run = Parameters<Intercept>[0]
type Returned = Extract<InvocationResult, { type: 'returned' }>

/** Call it before the run is settled. `client` is the sender of a call. */
export function describeRun(
  run: Run,
  result: InvocationResult,
  definition: DurableActor | undefined,
  client: string | undefined,
): Omit<Entry, 'atUs' | 'isSetup' | 'cause'> {
  const { invocation, actor } = run
  const { source, handler } = invocation
  const steps =
    isWorkflow(definition) && result.type === 'returned' ? describeSteps(run, result) : undefined
  const isLimiter = definition !== undefined && 'isLimiter' in definition
  const notes = steps?.notes ?? [
    ...(isLimiter && result.type === 'returned'
      ? sendNotes(result)
      : notesOf(run, result, definition)),
  ]
  const more = notes.length - MAX_NOTES
  const isDeleted = result.type === 'returned' && result.record.stateVersion === 0
  return {
    lane: nameOf(invocation),
    type: source === 'timer' ? 'timer' : 'message',
    name: showHandler(handler),
    detail: HOOKS.has(handler)
      ? showConnection(invocation)
      : `(${showInput(invocation)}) from ${senderOf(invocation, definition, client)}`,
    ...steps?.heading,
    notes: more > 1 ? [...notes.slice(0, MAX_NOTES), `and ${more} more`] : notes,
    state: isDeleted ? '' : result.type === 'returned' ? actor.state?.text : undefined,
    // The states of the library's actors mean nothing to their users.
    ...((steps || isLimiter) && { state: undefined }),
    isRun: true,
  }
}

function senderOf(
  { source, handler, caller }: Invocation,
  definition: DurableActor | undefined,
  client = 'a watch',
): string {
  const effect = definition?.handlers[handler]?.effect
  if (source === 'timer') return 'its timer'
  if (caller.actor) return nameOf(caller.actor)
  if (effect) return `effect ${effect.name}`
  return caller.user ? `${client} as ${caller.user.id}` : client
}

function showConnection({ input }: Invocation): string {
  const { id, user } = JSON.parse(input) as Connection
  return `(connection ${id} of ${user?.id ?? 'an operator'})`
}

function showInput({ source, input }: Invocation): string {
  if (source === 'timer') return input && show(input)
  if (source !== 'result') return showJson(input)
  const { id: _, ...result } = parseJson(input) as {
    id: number
    error?: Partial<Record<string, unknown>>
  }
  // The reason says the same, and the data must not be cut off.
  if (result.error?.reason !== 'threw') delete result.error?.message
  return Object.entries(result)
    .map(([name, value]) => `${name}: ${show(value)}`)
    .join(', ')
}

function* notesOf(run: Run, result: InvocationResult, definition: DurableActor | undefined) {
  if (result.type === 'rejected') yield `cannot run: ${result.text}`
  if (result.type === 'threw') {
    const { name, code, message, stack = '' } = result
    yield `throws ${name}${code ? ` ${code}` : ''}: ${message}`
    yield* stack
      .split('\n', code ? 1 : MAX_FRAMES)
      .filter(Boolean)
      .map((frame) => `  ${frame}`)
  }
  if (result.type === 'returned') {
    const [old, version] = [run.record.stateVersion, result.record.stateVersion]
    if (old > 0 && version > old) yield `has migrated the state from version ${old} to ${version}`
    if (version === 0) yield 'deletes itself'
    yield* rowNotes(run, result.record, definition)
    yield* timerNotes(run, result)
    yield* sendNotes(result)
    for (const { name, data } of result.events.map(eventRecord.decode)) {
      yield `emits ${name}(${showJson(data)})`
    }
    for (const { to, data: text } of result.broadcasts) {
      const broadcast = showNamed(parseJson(text) as Named)
      yield `broadcasts ${broadcast}${to === undefined ? '' : ` to connection ${to}`}`
    }
  }
  if ('reply' in result && result.reply !== '') yield `returns ${showJson(result.reply)}`
}

function* sendNotes({ sends }: Returned) {
  for (const { to, handler, input, task } of sends) {
    if (handler === '') yield `replies to ${nameOf(to)}`
    else if (handler === PROBE) yield `asks whether ${nameOf(to)} still exists`
    else if (task === 0) yield `sends ${handler}(${showJson(input)}) to ${nameOf(to)}`
    else yield `requests ${handler}(${showJson(input)}) from ${nameOf(to)}`
  }
}

function* rowNotes(
  { actor, record }: Run,
  after: ActorRecord,
  definition: DurableActor | undefined,
) {
  const parse = (stored: Bytes | undefined): unknown =>
    stored && parseJson(rowRecord.decode(stored).json)
  for (const { name, id } of record.collections) {
    if (!after.collections.some((each) => each.id === id)) yield `clears ${name}`
  }
  for (const [row, old, value] of actor.usedRows?.changes() ?? []) {
    const task = value && parseRow(keyBytes(row)).type === 'task' && taskRecord.decode(value)
    if (task && task.type === 'effect') {
      yield `runs the effect ${definition?.handlers[task.handler]?.effect?.name}(${showJson(task.input)})`
    } else if (task && task.type === 'result') yield `cancels the wait of ${task.handler}`
    for (const { name, id } of after.collections) {
      const { from } = collectionRange(actor.row, id)
      if (!row.startsWith(from) || name === DEFERRED || name === CONNECTIONS) continue
      yield* showChanges(
        parse(old),
        parse(value),
        `${name}[${show(decodeRowKey(row.slice(from.length)))}]`,
      )
    }
  }
}

function* timerNotes({ record: { timers: before }, nowMs }: Run, { record: { timers } }: Returned) {
  const label = ({ name, id }: PendingTimer): string => `the timer ${name}(${id && show(id)})`
  for (const timer of before) {
    if (!timers.some((each) => label(each) === label(timer))) yield `cancels ${label(timer)}`
  }
  for (const timer of timers.filter((each) => !before.includes(each))) {
    const delay = showDuration(timer.dueMs - nowMs)
    yield `sets ${label(timer)} to run in ${delay}${timer.repeat && ', and to repeat'}`
  }
}
