/** Test nodes with real links on loopback addresses. */

import type { NodeName } from '../../src/base/ids.ts'
import { NOOP_LOG } from '../../src/base/ports.ts'
import { createIdentity } from '../../src/net/swarm/node-identity.ts'
import { openSwarmLinks, type SwarmLinks } from '../../src/net/swarm/swarm-links.ts'
import type { Rejection, SwarmOptions } from '../../src/net/swarm/swarm-options.ts'
import { freePorts } from '../support/ports.ts'
import { LinkRecorder } from './link-recorder.ts'

export const HOST = '127.0.0.1'
export const SECRET = 'a secret of this test'

export interface SwarmNode {
  readonly name: NodeName
  readonly links: SwarmLinks
  readonly recorder: LinkRecorder
  readonly rejections: Rejection[]
  /** The options that the node was opened with. */
  readonly options: SwarmOptions
}

export async function openNode(
  name: string,
  port: number,
  bootstrap: readonly number[],
  extra: Partial<SwarmOptions> = {},
): Promise<SwarmNode> {
  const recorder = new LinkRecorder()
  const rejections: Rejection[] = []
  const options: SwarmOptions = {
    cluster: 'test',
    secrets: [SECRET],
    node: name as NodeName,
    identity: createIdentity(),
    shards: 2,
    userThreads: 0,
    clientUrl: 'http://127.0.0.1:2379',
    host: HOST,
    port,
    bootstrap: bootstrap.map((peerPort) => `${HOST}:${peerPort}`),
    greeting: () => new Uint8Array(),
    admit: () => ({ type: 'accept' }),
    clock: { monotonicMs: () => Math.floor(performance.now()), wallMs: Date.now },
    random: { below: (bound) => Math.floor(Math.random() * bound) },
    log: NOOP_LOG,
    ...extra,
    events: recorder,
    onRejected: (rejection) => {
      rejections.push(rejection)
      extra.onRejected?.(rejection)
      recorder.changed()
    },
  }
  return { name: options.node, links: await openSwarmLinks(options), recorder, rejections, options }
}

/** Opens nodes, runs `body`, and always closes them. */
export async function withNodes(
  open: () => Promise<SwarmNode[]>,
  body: (...nodes: SwarmNode[]) => Promise<void>,
): Promise<void> {
  const nodes = await open()
  try {
    await body(...nodes)
  } finally {
    await Promise.all(nodes.map((node) => node.links.close()))
  }
}

/** Opens nodes n1, n2, ... that bootstrap from each other. */
export async function openCluster(
  count: number,
  extra: Partial<SwarmOptions> = {},
): Promise<SwarmNode[]> {
  const ports = await freePorts(count)
  return Promise.all(ports.map((port, i) => openNode(`n${i + 1}`, port, ports, extra)))
}

export async function allConnected(nodes: readonly SwarmNode[]): Promise<void> {
  const others = (self: SwarmNode) => nodes.filter((node) => node !== self).map(({ name }) => name)
  await Promise.all(nodes.map((node) => node.recorder.connected(...others(node))))
}

/**
 * Partitions two nodes until both disconnect, then heals. Returns the milliseconds that
 * reconnecting took.
 */
export async function healAfterPartition(
  a: SwarmNode,
  b: SwarmNode,
  partitionMs: number,
): Promise<number> {
  a.links.faults.block(b.name, 'both')
  b.links.faults.block(a.name, 'both')
  await Promise.all([a.recorder.disconnected(b.name), b.recorder.disconnected(a.name)])
  await new Promise((resolve) => setTimeout(resolve, partitionMs))
  const healed = performance.now()
  a.links.faults.unblock(b.name)
  b.links.faults.unblock(a.name)
  await Promise.all([a.recorder.connected(b.name), b.recorder.connected(a.name)])
  return Math.round(performance.now() - healed)
}
