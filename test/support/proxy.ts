/** A TCP proxy whose connections can go silent, as when a NAT forgets them. */

import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import type { TestContext } from 'node:test'

export interface SilentProxy {
  readonly endpoint: string
  /** How many connections it has accepted. */
  readonly accepted: number
  /** The open connections drop everything from now on, and so do the next `more` ones. */
  silence(more?: number): void
  /** The open connections still deliver requests, but no responses. */
  mute(): void
}

/** The first connection goes silent after it has delivered `firstBytes` from the target. */
export async function startProxy(
  t: TestContext,
  target: string,
  { firstBytes = Infinity, port = 0 } = {},
): Promise<SilentProxy> {
  const links: (readonly [near: Socket, far: Socket])[] = []
  let unanswered = 0
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (near) => {
    const far = connect(Number(target.split(':')[1]), '127.0.0.1').setNoDelay()
    links.push([near.on('error', () => {}), far.on('error', () => {})])
    if (unanswered-- <= 0) near.pipe(far).pipe(near)
    if (links.length > 1) return
    far.on('data', () => far.bytesRead > firstBytes && far.unpipe().resume())
  })
  await once(server.listen(port, '127.0.0.1'), 'listening')
  t.after(() => {
    server.close()
    for (const socket of links.flat()) socket.destroy()
  })
  return {
    endpoint: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    get accepted() {
      return links.length
    },
    silence(more = 0) {
      unanswered = more
      for (const socket of links.flat()) socket.unpipe().resume()
    },
    mute() {
      for (const [, far] of links) far.unpipe().resume()
    },
  }
}
