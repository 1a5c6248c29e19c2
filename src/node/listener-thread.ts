/** Sets up the thread that serves the port for end users. It runs no actors, so nothing on it can delay Raft. */

import { defineActors, PORTS } from '../actors/tree.ts'
import { ProjectAccess } from '../api/durable/project-access.ts'
import { openUsersServer } from '../api/users-server.ts'
import { must } from '../base/assert.ts'
import { FRAMES, PLAIN_FRAMES } from '../net/frame.ts'
import { MemoryBudget } from '../rpc/memory-budget.ts'
import type { ReadyShard, ShardDeps } from '../runtime/threads/deps.ts'
import { openNoStore } from '../runtime/threads/no-store.ts'
import { createAccessControl } from './access-control.ts'
import { actorOptions, type NodeClientServer } from './client-server.ts'
import type { RosterAccess } from './cluster/roster-channel.ts'
import type { NodeSpec } from './spec.ts'
import { openTracer } from './telemetry/tracing.ts'
import { manageServer, memoryBytesOf, openTelemetry } from './thread.ts'

export function setUpListenerThread(
  spec: NodeSpec,
  shard: number,
  rosterAccess: RosterAccess,
): ShardDeps {
  const { log, meter } = openTelemetry(spec.logLevel, spec.tree.node, shard)
  const disk = () => must<never>(undefined, 'the listener thread has no store')
  return {
    // It needs the definitions to address the actors of other shards.
    program: { actors: defineActors(spec.tree, { ...rosterAccess, disk }), ports: PORTS },
    frames: spec.compressLinks ? FRAMES : PLAIN_FRAMES,
    log,
    meter,
    openStore: openNoStore,
    onReady: async (ready) =>
      manageServer(spec, ready, meter, await startUsersServer(spec, ready, rosterAccess)),
  }
}

async function startUsersServer(
  spec: NodeSpec,
  ready: ReadyShard,
  rosterAccess: RosterAccess,
): Promise<NodeClientServer> {
  const { platform, meter, log } = ready
  const { address, port, maxConnections } = must(spec.usersPort, 'the node has a port for users')
  const { roster } = rosterAccess
  const access = createAccessControl(spec, { ...ready, roster })
  const authorizer = access.gate?.authorizer
  // The policy admits nobody here, but says which projects exist.
  if (authorizer !== undefined) access.policy.poller.ensurePolling()
  const { endUsers, ...options } = actorOptions(spec, ready, access)
  const tracer = await openTracer(spec.tree.node, log)
  const server = await openUsersServer({
    ...options,
    host: address,
    port,
    tls: spec.users?.tls ? spec.tls?.identity : undefined,
    endUsers: must(endUsers, 'the port is part of the section `users`'),
    projects: authorizer && new ProjectAccess(authorizer, access.policy),
    tracer,
    // A copy would miss reloads of the config. This thread has its own spec, and no other port.
    limits: Object.assign(spec.clientLimits, { maxConnections }),
    memory: new MemoryBudget({ limitBytes: memoryBytesOf(spec.tree, platform.shard), meter, log }),
  })
  const close = async (): Promise<void> => {
    await server.close()
    await tracer?.flush()
  }
  return { ...server, access, close }
}
