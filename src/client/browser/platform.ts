/** What the browser's client needs of its surroundings. The simulator has its own. */

import type { ClientClock } from '../actors/transport.ts'
import { SYSTEM_CLOCK } from '../actors/transport.ts'

export interface SocketEvents {
  onOpen(): void
  onMessage(text: string): void
  onClose(): void
}

export interface BrowserPlatform extends ClientClock {
  /** No event comes before it has returned. */
  openSocket(url: string, events: SocketEvents): { send(text: string): void; close(): void }
}

export const WEB_PLATFORM: BrowserPlatform = {
  ...SYSTEM_CLOCK,
  openSocket(url, { onOpen, onMessage, onClose }) {
    const socket = new WebSocket(url)
    socket.onopen = onOpen
    socket.onmessage = ({ data }) => onMessage(data)
    socket.onclose = onClose
    socket.onerror = onClose
    return socket
  },
}
