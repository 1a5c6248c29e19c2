/** Gives a shipped client an environment whose channels have the faults of `faulty-channel.ts`. */

import type { Channel, ClientEnvironment } from '../../src/client/channel.ts'
import { FaultyChannel, type FaultyChannelOptions } from './faulty-channel.ts'

export interface FaultyEnvironmentOptions extends Pick<FaultyChannelOptions, 'random' | 'faults'> {
  /** The endpoints that may get the second copy of a request. */
  readonly endpoints: readonly string[]
  /** Returns a lasting channel to an endpoint, which belongs to no client. */
  sharedChannel(endpoint: string): Channel
  onRequest(endpoint: string): void
}

export function withCallFaults(
  { clock, openChannel }: ClientEnvironment,
  { endpoints, sharedChannel, onRequest, ...options }: FaultyEnvironmentOptions,
): ClientEnvironment {
  return {
    clock,
    openChannel(endpoint, tls) {
      const others =
        endpoints.length > 1 ? endpoints.filter((each) => each !== endpoint) : endpoints
      return new FaultyChannel(openChannel(endpoint, tls), {
        ...options,
        clock,
        otherChannel: () => sharedChannel(options.random.pick(others)),
        onRequest: () => onRequest(endpoint),
      })
    },
  }
}
