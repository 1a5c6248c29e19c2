/** The methods of the membership service behind `plasma bug-report`. They need no quorum. */

import type * as wire from '../../../generated/proto/plasma/v1/membership.ts'
import { SYSTEM } from '../../actors/chainfire/system/names.ts'
import { diagnosticsActor } from '../../actors/diagnostics/protocol.ts'
import { membershipActor } from '../../actors/membership/protocol.ts'
import type { Bytes } from '../../base/bytes.ts'
import type { NodeName } from '../../base/ids.ts'
import { VERSION_0_6 } from '../../base/versions.ts'
import { nodesOf } from '../../core/membership/roster.ts'
import { MAX_PROFILE_SECONDS } from '../../formats/bug-report.ts'
import { sleep } from '../../rpc/clock.ts'
import type { Call } from '../../rpc/grpc/service.ts'
import type { Status } from '../../rpc/grpc/status.ts'
import { askAsync } from '../../runtime/index.ts'
import type { MembershipDeps } from './deps.ts'
import { statusOf } from './roster-client.ts'

const POLL_MS = 250
const ASK_TIMEOUT_MS = 10_000
/** How long a node may take, besides the time of its profiles. */
const COLLECT_MS = 30_000

export function diagnosticsHandlers(deps: MembershipDeps) {
  const nodes = (): readonly NodeName[] => {
    const roster = deps.roster()
    return roster === undefined ? [deps.node] : nodesOf(roster)
  }
  return {
    async getClusterDiagnostics(): Promise<wire.ClusterDiagnostics> {
      const report = JSON.stringify((await deps.describeCluster?.()) ?? {})
      return { node: deps.node, nodes: [...nodes()], report }
    },

    async getNodeDiagnostics(
      { node: name, profileSeconds }: wire.GetNodeDiagnosticsRequest,
      call: Call,
    ): Promise<wire.NodeDiagnostics | Status> {
      const node = nodes().find((each) => each === name)
      if (node === undefined)
        return statusOf({ code: 'not-found', message: 'no member has this name' })
      if (profileSeconds > MAX_PROFILE_SECONDS) {
        const message = `a profile takes at most ${MAX_PROFILE_SECONDS} seconds`
        return statusOf({ code: 'invalid', message })
      }
      const found = await fetchReport(deps, node, 1000 * profileSeconds, call)
      return typeof found === 'string'
        ? { report: new Uint8Array(0), failure: found }
        : { report: found, failure: '' }
    },
  }
}

/** Returns the node's part, or the reason why there is none. */
async function fetchReport(
  { external, node: self, randomBytes }: MembershipDeps,
  node: NodeName,
  profileMs: number,
  call: Call,
): Promise<Bytes | string> {
  const silent = `it is down, or cannot be reached from ${self}`
  if (node !== self) {
    const request = { kind: 'get-node-versions' } as const
    const asked = await askAsync(
      external,
      membershipActor.ref(node, SYSTEM),
      request,
      ASK_TIMEOUT_MS,
    )
    if (!asked.ok) return silent
    if (asked.value.versions.max < VERSION_0_6) return 'it runs Plasma 0.5, which cannot report'
  }
  const id = Buffer.from(randomBytes(8)).toString('hex')
  const request = { kind: 'get-diagnostics', id, profileMs } as const
  for (const endMs = external.nowMs() + profileMs + COLLECT_MS; external.nowMs() < endMs; ) {
    const asked = await askAsync(external, diagnosticsActor.ref(node, ''), request, ASK_TIMEOUT_MS)
    if (!asked.ok) return silent
    if (asked.value.report !== undefined) return asked.value.report
    await sleep(call.clock, POLL_MS)
  }
  return 'it did not finish in time; another report may be in progress'
}
