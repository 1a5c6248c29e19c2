/** Presents the client operations in a suite's history as events. */

import type { CallId } from '../violation.ts'
import { bytesText, describe } from './describe.ts'

/** A call of any suite. Fields that are not named here are its arguments. */
export interface HistoryCall extends CallId {
  /** The node that the client called. */
  readonly node?: string | undefined
  readonly type?: string
}

const RESULT_FIELDS = [
  'outcome',
  'rows',
  'row',
  'reads',
  'status',
  'accepted',
  'first',
  'next',
  'converged',
  'subBatches',
  'version',
]
const OTHER_FIELDS = ['client', 'node', 'type', 'invokeUs', 'returnUs']
const KEY_FIELDS = ['actor', 'key', 'keys', 'readKeys']

export function describeInvoke(call: HistoryCall): string {
  return `${call.node ? `to ${call.node}: ` : ''}${describeFields(call, argumentsOf(call))}`
}

export const describeReturn = (call: HistoryCall): string =>
  describeFields(
    call,
    fieldsOf(call, (name) => RESULT_FIELDS.includes(name)),
  )

const fieldsOf = (call: HistoryCall, matches: (name: string) => boolean): [string, unknown][] =>
  Object.entries(call).filter(([name]) => matches(name))

const argumentsOf = (call: HistoryCall): [string, unknown][] =>
  fieldsOf(call, (name) => !RESULT_FIELDS.includes(name) && !OTHER_FIELDS.includes(name))

function describeFields(call: HistoryCall, fields: readonly [string, unknown][]): string {
  const only = fields.length === 1 ? fields[0]?.[1] : undefined
  // The inputs and replies of actors are the user's data.
  return describe(typeof only === 'object' ? only : Object.fromEntries(fields), 'actor' in call)
}

/** The keys and actors that a call names in its arguments. */
export function keysOf(call: HistoryCall): Set<string> {
  const keys = new Set<string>()
  // An actor's input often names another of its kind, such as the receiver of a transfer.
  const kind = 'actor' in call ? String(call.actor).split('/')[0] : undefined
  const visit = (value: unknown, isKey: boolean): void => {
    if (typeof value === 'string' || value instanceof Uint8Array) {
      if (isKey) keys.add(typeof value === 'string' ? value : bytesText(value))
      else if (kind !== undefined) keys.add(`${kind}/${value}`)
    } else if (Array.isArray(value)) {
      for (const item of value) visit(item, isKey)
    } else if (typeof value === 'object' && value !== null) {
      for (const [name, field] of Object.entries(value)) {
        visit(field, KEY_FIELDS.includes(name))
      }
    }
  }
  for (const [name, field] of argumentsOf(call)) visit(field, KEY_FIELDS.includes(name))
  return keys
}
