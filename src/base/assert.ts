/**
 * Assertions, which are always enabled. A failure is a programming error and crashes the actor.
 * Never use them for invalid input or I/O errors.
 */

export class AssertionFailed extends Error {
  override readonly name = 'AssertionFailed'
}

export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionFailed(message)
}

/** Returns `value`, or throws if it is null or undefined. */
export function must<T>(value: T | undefined | null, message: string): T {
  if (value === undefined || value === null) throw new AssertionFailed(message)
  return value
}

/** For the default case of a switch over a union: a missing case becomes a compile error. */
export function unreachable(value: never): never {
  throw new AssertionFailed(`unexpected case: ${JSON.stringify(value)}`)
}
