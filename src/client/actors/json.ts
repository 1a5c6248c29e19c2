/** Converts inputs and replies between values and the JSON text that a transport carries. */

import { strictJson } from '../../base/json.ts'
import type { CallResult } from '../../core/durable/types.ts'
import { ActorError } from './error.ts'

/** Throws an `ActorError` with the code `invalid` if JSON would change the input. */
export function encodeInput(input: unknown): string {
  try {
    return strictJson(input, 'input')
  } catch (error) {
    throw new ActorError('invalid', (error as Error).message)
  }
}

/** Returns the handler's reply, or throws its exception as an `ActorError`. */
export function decodeResult(result: CallResult): unknown {
  if (result.type === 'returned') return result.reply === '' ? undefined : JSON.parse(result.reply)
  const { name, message } = result
  throw new ActorError('threw', message, { thrown: { name, message } })
}
