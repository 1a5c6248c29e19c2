/**
 * Generates distinct values. Compressibility largely determines a put's network and disk cost:
 * records compress to about a third, random bytes not at all.
 */

import { randomBytes, randomInt } from 'node:crypto'

export const CONTENTS = ['records', 'random'] as const
export type Content = (typeof CONTENTS)[number]

export function generateValue(content: Content, bytes: number): Buffer {
  if (content === 'random') return randomBytes(bytes)
  let text = ''
  while (text.length < bytes) text += JSON.stringify(recordOf())
  return Buffer.from(text.slice(0, bytes))
}

/** A record like a scheduler's description of a container. */
const recordOf = () => ({
  name: `web-${randomBytes(3).toString('hex')}`,
  uid: randomBytes(8).toString('hex'),
  node: `node-${randomInt(100)}`,
  phase: ['Pending', 'Running', 'Succeeded'][randomInt(3)],
  address: `10.2.${randomInt(256)}.${randomInt(256)}`,
  restarts: randomInt(5),
  image: `registry.example.com/team/web:1.${randomInt(40)}`,
  startedAt: new Date(1.7e12 + randomInt(2 ** 40)).toISOString(),
})
