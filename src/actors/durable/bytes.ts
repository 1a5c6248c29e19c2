/** The schema of binary values. */

import { z } from 'zod'

const EXPECTED = 'expected a Uint8Array, which is {"$bytes":"<base64>"} in JSON'

/** A `Uint8Array` of at most `max` bytes. Towards the limits of values it counts as its base64, which is a third larger. */
export function bytes({
  max = Infinity,
}: {
  readonly max?: number
} = {}): z.ZodType<Uint8Array, Uint8Array> {
  const maxLength = Number.isFinite(max) ? { maxLength: 4 * Math.ceil(max / 3) } : {}
  return z
    .custom<Uint8Array>((value) => value instanceof Uint8Array, EXPECTED)
    .refine(({ length }) => length <= max, `expected at most ${max} bytes`)
    .meta({
      type: 'object',
      properties: { $bytes: { type: 'string', contentEncoding: 'base64', ...maxLength } },
      required: ['$bytes'],
      additionalProperties: false,
    })
}
