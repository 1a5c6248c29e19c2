/** `WatchPolicy`: the revision of the policy now, and each later one as it comes to this node. */

import type { StreamingCall, StreamingHandler } from '../../rpc/grpc/service.ts'
import type { WatchPolicyRequest, WatchPolicyResponse } from '../../rpc/proto/iam/v1/iam.ts'
import type { PolicyCache } from './state/policy-cache.ts'

type Call = StreamingCall<WatchPolicyResponse>

export function watchPolicy(
  policy: PolicyCache,
): StreamingHandler<WatchPolicyRequest, WatchPolicyResponse> {
  /** Who hears of the next revision; a slow one hears of the newest when it has read the last. */
  const calls = new Map<Call, { sent: bigint; slow: boolean }>()
  const tell = (): void => {
    const revision = BigInt(policy.book.revision)
    for (const [call, heard] of calls) {
      if (heard.slow || heard.sent === revision) continue
      heard.sent = revision
      heard.slow = !call.send({ revision })
    }
  }
  policy.poller.listen({ onReload() {}, onRow() {}, onRevision: tell })
  return (call) => ({
    message() {
      calls.set(call, { sent: -1n, slow: false })
      void policy.newest().then(tell)
    },
    halfClosed() {},
    drained() {
      const heard = calls.get(call)
      if (heard === undefined) return
      heard.slow = false
      tell()
    },
    gone: () => calls.delete(call),
  })
}
