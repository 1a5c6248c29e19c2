/**
 * Interfaces to the environment: time, randomness, logging and metrics. The simulator supplies its
 * own implementations.
 */

export interface Clock {
  /** Integer milliseconds since an arbitrary point. Never decreases. */
  monotonicMs(): number
  /** Unix time in integer milliseconds. It may jump in either direction. */
  wallMs(): number
}
