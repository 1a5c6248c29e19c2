/**
 * The reference model for credentials and sessions. The latest refresh token rotates the session.
 * The previous one returns the same successor during a grace period. Any older one ends the
 * session.
 */

/** The documented grace period of a refresh token. */
const GRACE_MS = 10_000
/** The `max-staleness` of simulated nodes. */
export const STALE_MS = 2000
/** How long a disconnected node may keep using its cached records, with slack for clock drift. */
export const STALE_US = STALE_MS * 1.2 * 1000

/** Models whether a token or API key must be accepted, must be rejected, or may be either. */
export class Validity {
  /** The session or API key that this was derived from. Revoking the parent revokes this too. */
  readonly parent: Validity | undefined
  #revokedUs: number | undefined
  /** The endpoint that revoked it, and so must reject it immediately. */
  #revokedBy: object | undefined
  #maybeRevoked = false

  constructor(parent?: Validity) {
    this.parent = parent
  }

  /** True if no revocation was ever attempted. */
  get isValid(): boolean {
    return this.#revokedUs === undefined && !this.#maybeRevoked && (this.parent?.isValid ?? true)
  }

  /** The time at which its revocation was acknowledged. */
  get revokedUs(): number | undefined {
    return this.#revokedUs ?? this.parent?.revokedUs
  }

  /** Records a revocation attempt, which may take effect whatever its result. */
  markMaybeRevoked(): void {
    this.#maybeRevoked = true
  }

  /** Records an acknowledged revocation. */
  markRevoked(nowUs: number, endpoint?: object): void {
    this.#revokedUs ??= nowUs
    this.#revokedBy ??= endpoint
  }

  /** Whether the endpoint must reject a request that was made at this time. */
  mustBeRejected(endpoint: object, requestedUs: number): boolean {
    const propagationUs = this.#revokedBy === endpoint ? 0 : STALE_US
    const isRevoked = this.#revokedUs !== undefined && requestedUs > this.#revokedUs + propagationUs
    return isRevoked || (this.parent?.mustBeRejected(endpoint, requestedUs) ?? false)
  }
}

interface RefreshAttempt {
  readonly generation: number
  readonly token: string
  readonly requestedUs: number
  /** The refresh must succeed, unless the session ends before the response. */
  readonly mustSucceed: boolean
  /** If set, the reason why the refresh must fail. */
  readonly mustFail: string | undefined
}

export class SessionModel {
  readonly validity = new Validity()
  /** Refresh tokens, starting with generation 1. */
  readonly #tokens: string[] = []
  /** When the latest token was first presented, and when the last rotation was acknowledged. */
  #firstUsedUs: number | undefined
  #rotatedUs = 0
  /** Ensures that only one operation uses the session at a time. */
  isBusy = false

  constructor(token: string) {
    this.#tokens.push(token)
  }

  get generation(): number {
    return this.#tokens.length
  }

  /**
   * Starts a refresh and computes its allowed results. `skewMs` bounds the difference between wall
   * clocks.
   */
  beginRefresh(generation: number, nowUs: number, skewMs: number): RefreshAttempt {
    const sinceMs = (nowUs - (this.#firstUsedUs ?? nowUs)) / 1000
    const isLast = generation === this.generation
    if (isLast) this.#firstUsedUs ??= nowUs
    return {
      generation,
      token: this.#tokens[generation - 1] as string,
      requestedUs: nowUs,
      // A lost response may have rotated the token, in which case it works only during the grace
      // period.
      mustSucceed: isLast && this.validity.isValid && sinceMs < GRACE_MS - skewMs,
      mustFail: this.#failureReason(generation, nowUs, skewMs),
    }
  }

  #failureReason(generation: number, nowUs: number, skewMs: number): string | undefined {
    if (this.validity.revokedUs !== undefined) return 'its session has ended'
    if (generation < this.generation - 1) return 'its successor was used'
    const sinceMs = (nowUs - this.#rotatedUs) / 1000
    const isOld = generation === this.generation - 1 && sinceMs > GRACE_MS + skewMs
    return isOld ? 'its grace period has expired' : undefined
  }

  /** Records the result of a refresh. Returns a description of the violation, if any. */
  onAccepted(
    { generation, mustFail }: RefreshAttempt,
    successor: string,
    nowUs: number,
  ): string | undefined {
    if (mustFail !== undefined) return `a refresh token was accepted although ${mustFail}`
    const known = this.#tokens[generation]
    if (known !== undefined && known !== successor) return 'a refresh token has two successors'
    if (known === undefined) {
      this.#tokens.push(successor)
      this.#firstUsedUs = undefined
      this.#rotatedUs = nowUs
    }
    return undefined
  }

  /** Records the result of a refresh. Returns a description of the violation, if any. */
  onRejected({ mustSucceed }: RefreshAttempt, nowUs: number): string | undefined {
    if (mustSucceed && this.validity.isValid) return 'a valid refresh token was rejected'
    this.validity.markRevoked(nowUs)
    return undefined
  }
}
