/**
 * `plasma-cluster/browser`: the client of durable actors over a `WebSocket`. It is built into one file, which a page
 * can load.
 */

import { ActorClient } from '../actors/client.ts'
import type { ActorError } from '../actors/error.ts'
import type { ActorClientOptions } from '../actors/types.ts'
import { WEB_PLATFORM } from './platform.ts'
import { type SocketOptions, SocketTransport } from './transport.ts'

export * from '../actors/index.ts'

/** By default, `onWarning` is `console.warn`. */
export interface BrowserOptions extends SocketOptions, ActorClientOptions {}

/** Everything that it does shares one WebSocket. */
export class BrowserClient extends ActorClient {
  /** Ends all operations. The socket also closes by itself when none is left. */
  readonly close: () => void

  constructor(options: BrowserOptions) {
    const transport = new SocketTransport(options, WEB_PLATFORM)
    super(transport, { ...options, onWarning: options.onWarning ?? consoleWarnings() })
    this.close = () => transport.close()
  }
}

function consoleWarnings(): (error: ActorError) => void {
  let last = ''
  return ({ message }) => {
    if (message !== last) console.warn(`plasma: ${message}`)
    last = message
  }
}

/** Makes no request. Throws a `TypeError` if there is no endpoint, or one is not a URL. */
export const connect = (options: BrowserOptions): BrowserClient => new BrowserClient(options)
