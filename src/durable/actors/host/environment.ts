/**
 * Puts together the services that the rules in `src/durable/core` need from a host: the clock, the
 * kinds' settings, the runner of handlers and the reservations of attempts. Transactions reach it
 * as `tx.host`. The simulator's model builds one too.
 */

import type { Mark } from '../../../base/marks.ts'
import type { Batch } from '../../core/batch.ts'
import { GcWatermarks } from '../../core/gc-watermarks.ts'
import type { DurableLimits } from '../../core/limits.ts'
import type { ActorHost, KindSettings, SubscriptionHooks } from '../../core/transaction.ts'
import type { UserCode } from '../code/invoke.ts'
import type { EffectRunner } from '../effects/effect-runner.ts'
import type { BlockedActors, ChunkStreams } from '../effects/reservations.ts'
import { Reservations } from '../effects/reservations.ts'
import { checksumOf } from '../protocol.ts'
import type { HostContext } from './host-context.ts'
import { kindSettings } from './kind-settings.ts'
import type { Scheduler } from './scheduler.ts'
import { UserHandlers } from './user-handlers.ts'
import type { UserUsage } from './user-usage.ts'

export interface EnvironmentOptions extends Pick<ActorHost, 'limits' | 'hasClusterVersion'> {
  readonly code: UserCode
  readonly usage: UserUsage
  readonly effects: EffectRunner
  readonly scheduler: Pick<Scheduler, 'fits' | 'countHandler'>
  readonly codeAgeMs: KindSettings['codeAgeMs']
  readonly gc?: GcWatermarks
  readonly region?: { readonly descriptor: { readonly recoveredMs?: number | undefined } }
}

export class HostEnvironment implements ActorHost {
  /**
   * How many batches have failed. A conclusion that was drawn before a failure may rest on changes
   * that were lost.
   */
  failedBatches = 0
  gc: GcWatermarks
  /**
   * The host's subscriptions. They are set after construction, because they need this environment.
   */
  subscriptions:
    | (SubscriptionHooks & ChunkStreams & { endBatch(isCommitted: boolean): void })
    | undefined
  readonly openedMs: number
  readonly recoveredMs: number | undefined
  readonly limits: DurableLimits
  readonly kinds: KindSettings
  readonly handlers: UserHandlers
  readonly attempts: Reservations
  readonly usage: UserUsage
  readonly hasTime: ActorHost['hasTime']
  readonly hasClusterVersion: ActorHost['hasClusterVersion']
  readonly checksumOf = checksumOf
  readonly #context: HostContext

  constructor(context: HostContext, options: EnvironmentOptions, backlog: BlockedActors) {
    const { code, scheduler, effects } = options
    this.#context = context
    this.gc = options.gc ?? new GcWatermarks()
    this.openedMs = context.wallMs
    this.recoveredMs = options.region?.descriptor.recoveredMs
    this.limits = options.limits
    this.usage = options.usage
    this.hasClusterVersion = options.hasClusterVersion
    this.hasTime = () => scheduler.fits(0)
    this.kinds = kindSettings(context, options)
    this.attempts = new Reservations({ code, effects, backlog, streams: () => this.subscriptions })
    this.handlers = new UserHandlers({ context, code, scheduler, attempts: this.attempts })
  }

  get nowMs(): number {
    return this.#context.wallMs
  }

  mark(name: Mark): void {
    this.#context.mark(name)
  }

  /**
   * Ends a batch whose outcome is known. The subscribers whom it has shut out go first, so that its
   * side effects do not reach them.
   */
  endBatch(batch: Batch, isCommitted: boolean): void {
    if (!isCommitted) this.failedBatches++
    this.subscriptions?.endBatch(isCommitted)
    batch.end(isCommitted)
  }
}
