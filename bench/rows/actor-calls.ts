/** Calls to durable actors, in the same form for Plasma and for its peers. */

import { packageFile } from '../../src/node/config/own-files.ts'
import { ACTORS } from '../clients/methods.ts'
import { type Cluster, retry } from '../cluster.ts'
import { cycle } from './row.ts'

export const ACTOR_FILES = [packageFile('bench/actors.ts')]

const READY_SECONDS = 60

/**
 * The input and the reply are JSON, or empty for no value. An actor may have one call at a time, and so may an
 * HTTP connection.
 */
export type Call = (
  connection: number,
  key: string,
  handler: string,
  input: string,
) => Promise<string>

/** Opens connections, spread evenly over the nodes, and waits until every node serves calls. */
export async function connectActors(
  cluster: Cluster,
  connections: number,
  kind = 'counter',
  usesHttp = !cluster.isPlasma,
) {
  const count = Math.max(connections, cluster.nodes.length)
  const callTo = await (usesHttp ? overHttp : overGrpc)(cluster, count)
  // In Plasma, the first call creates the namespace.
  for (const node of cluster.nodes.keys()) {
    await retry(READY_SECONDS, () => callTo('counter')(node, 'first', 'add', '0'))
  }
  return callTo(kind)
}

async function overGrpc(cluster: Cluster, count: number) {
  const clients = cluster.lightClients(count)
  const open = () => cycle(clients, 0).call(ACTORS.openSession, {})
  const { session } = await retry(READY_SECONDS, open)
  let sequence = 0n
  return (kind: string): Call =>
    async (connection, key, handler, input) => {
      sequence++
      const request = { kind, key, handler, input, session, sequence, ackedBelow: sequence }
      const { reply, exception } = await cycle(clients, connection).call(ACTORS.call, request)
      if (exception !== undefined) throw new Error(`${handler} threw: ${exception.message}`)
      return reply
    }
}

async function overHttp(cluster: Cluster, count: number) {
  const clients = cluster.httpClients(count)
  const prefix = cluster.isPlasma ? '/v1/actors' : ''
  return (kind: string): Call =>
    (connection, key, handler, input) =>
      cycle(clients, connection).post(`${prefix}/${kind}/${key}/${handler}`, input)
}
