/**
 * `plasma-cluster/browser`: a typed client of durable actors that needs only `WebSocket`. It is built into one file, which
 * a page can load.
 */

import type { BrowserOptions } from './channel.ts'
import { BrowserClient } from './client.ts'

export type { BrowserOptions } from './channel.ts'
export {
  type ActorConnection,
  BrowserClient,
  type FollowOptions,
  type StreamUpdate,
} from './client.ts'
export { ActorError } from './error.ts'

/** Makes no request. Throws a `TypeError` if there is no endpoint, or one is not a URL. */
export const connect = (options: BrowserOptions): BrowserClient => new BrowserClient(options)
