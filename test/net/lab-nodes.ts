/** Runs `lab-node.ts` on lab hosts and observes it. */

import { join } from 'node:path'
import type { LinkPeer } from '../../src/net/link.ts'
import type { SwarmOptions } from '../../src/net/swarm/swarm-options.ts'
import type { Child } from '../support/child.ts'
import { until } from '../support/cluster.ts'
import type { HostKind, Lab, LabHost } from '../support/lab.ts'
import type { LabNodeCommand, LabNodeState } from './lab-node.ts'

export const PORT = 24_791
const TIMEOUT_MS = 45_000

export class LabNode {
  readonly name: string
  readonly host: LabHost
  readonly child: Child

  constructor(name: string, host: LabHost, options: Partial<SwarmOptions>) {
    const args = [name, JSON.stringify({ port: PORT, ...options })]
    this.name = name
    this.host = host
    this.child = host.spawn(process.execPath, [join(import.meta.dirname, 'lab-node.ts'), ...args])
  }

  /** Undefined until it has started. */
  get state(): LabNodeState | undefined {
    const line = this.child.lines.findLast((candidate) => candidate.startsWith('{'))
    return line === undefined ? undefined : JSON.parse(line)
  }

  linkTo(other: LabNode): LinkPeer | undefined {
    return this.state?.peers.find(({ name }) => name === other.name)
  }

  command(command: LabNodeCommand): void {
    this.child.process.stdin?.write(`${JSON.stringify(command)}\n`)
  }

  until(what: string, condition: (state: LabNodeState) => boolean): Promise<void> {
    return until(
      TIMEOUT_MS,
      () => `${this.name} waits for ${what}:\n${this.child.lines.slice(-3).join('\n')}`,
      () => this.state !== undefined && condition(this.state),
    )
  }

  /** Waits for more heartbeats from the other node. */
  hears(other: LabNode, count = 3): Promise<void> {
    const goal = (this.state?.heartbeats[other.name] ?? 0) + count
    return this.until(
      `heartbeats of ${other.name}`,
      ({ heartbeats }) => (heartbeats[other.name] ?? 0) >= goal,
    )
  }
}

/** Starts n1, n2, ... on new hosts. The public hosts are the bootstrap addresses. */
export async function startLabNodes<const Kinds extends readonly HostKind[]>(
  lab: Lab,
  kinds: Kinds,
  options: Partial<SwarmOptions> = {},
): Promise<{ [I in keyof Kinds]: LabNode }> {
  const hosts = await Promise.all(kinds.map((kind) => lab.addHost(kind)))
  const bootstrap = hosts.flatMap(({ kind, address }) =>
    kind === 'public' ? [`${address}:${PORT}`] : [],
  )
  const nodes = hosts.map((host, i) => new LabNode(`n${i + 1}`, host, { bootstrap, ...options }))
  return nodes as { [I in keyof Kinds]: LabNode }
}

/** Starts a private DHT on a new host, and returns its bootstrap address. */
export async function startLabDht(lab: Lab): Promise<string> {
  const host = await lab.addHost('public')
  const args = [join(import.meta.dirname, 'lab-dht.ts'), host.address, String(PORT)]
  await host.spawn(process.execPath, args).waitForLine(/^ready$/, TIMEOUT_MS)
  return `${host.address}:${PORT}`
}

/** Waits until both ends report this path, and frames flow both ways. */
export async function linked(
  a: LabNode,
  b: LabNode,
  path: LinkPeer['path'],
  relay?: LabNode,
): Promise<void> {
  const oneWay = async (self: LabNode, other: LabNode): Promise<void> => {
    await self.until(`a ${path} link to ${other.name}`, () => {
      const link = self.linkTo(other)
      return link?.path === path && (relay === undefined || link?.relay === relay.name)
    })
    await self.hears(other)
  }
  await Promise.all([oneWay(a, b), oneWay(b, a)])
}
