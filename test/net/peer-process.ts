/**
 * Runs a node in its own process so that tests can kill it: `peer-process.ts OTHER_PORT OWN_PORT`.
 */

import { openNode } from './swarm-nodes.ts'

// Exit with the parent test.
process.once('disconnect', () => process.exit())
const [other, own] = process.argv.slice(2).map(Number) as [number, number]
await openNode('n2', own, [other, own])
