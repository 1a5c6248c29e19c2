/**
 * Signs checkpoints of a node's audit chain. Each is stored locally and published in the system
 * group, so that truncating the local chain can be detected.
 */

import type { Signer } from '../../../base/ports.ts'
import { type Checkpoint, signCheckpoint } from '../../../core/iam/audit/chain.ts'
import type { Context } from '../../../runtime/index.ts'
import { groupActor } from '../../chainfire/group/protocol.ts'
import { MemberRotation, SYSTEM } from '../../chainfire/system/group.ts'
import { putOf, writeOf, writeOutcomeOf } from '../../chainfire/system/requests.ts'
import type { NodeActorDeps, NodeActorOptions } from '../../options.ts'
import { checkpointOp } from './rows.ts'
import { type ChainState, checkpointCodec, nodeChainKey } from './schemas.ts'

export class Checkpointer {
  readonly #context: Context
  readonly #signer: Signer
  readonly #timeoutMs: number
  readonly #onFailure: () => void
  readonly #members: MemberRotation
  #signedSeq = 0
  #publishedSeq = 0
  #publishing = false

  /** `onFailure` is called when a checkpoint could not be published. */
  constructor(
    context: Context,
    signer: Signer,
    { node, limits }: NodeActorOptions,
    deps: NodeActorDeps,
    onFailure: () => void,
  ) {
    this.#context = context
    this.#signer = signer
    this.#timeoutMs = limits.requestTimeoutMs
    this.#onFailure = onFailure
    this.#members = new MemberRotation(node, () => deps.roster())
  }

  get signedSeq(): number {
    return this.#signedSeq
  }

  get publishedSeq(): number {
    return this.#publishedSeq
  }

  /** Signs and publishes the chain's head, unless it is published or a checkpoint is in flight. */
  checkpoint({ chain, seq, hash }: ChainState): void {
    if (this.#publishing || (this.#publishedSeq === seq && this.#signedSeq === seq)) return
    const unsigned = { kind: 'reached', chain, seq, hash, atMs: this.#context.systemMs } as const
    const checkpoint = signCheckpoint(unsigned, this.#signer)
    this.#context.write([checkpointOp(checkpoint)])
    this.#signedSeq = seq
    this.#publishing = true
    // The signed records must be durable first. A request to a member on this shard is not held
    // back, and that member replicates its proposal at once.
    this.#context.whenDurable(() => this.#publish(checkpoint))
  }

  #publish(checkpoint: Checkpoint): void {
    const put = putOf(nodeChainKey(checkpoint.chain), checkpointCodec.encode(checkpoint))
    const member = groupActor.ref(this.#members.current, SYSTEM)
    this.#context.ask(member, writeOf([], [put]), { timeoutMs: this.#timeoutMs }, (result) => {
      this.#publishing = false
      if (writeOutcomeOf(result) === 'written') {
        this.#publishedSeq = checkpoint.seq
        return
      }
      this.#members.rotate()
      this.#context.meter.count('plasma_audit_checkpoints_unpublished_total')
      this.#onFailure()
    })
  }
}
