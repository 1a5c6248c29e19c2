/** What the browser's client needs of its surroundings. The simulator has its own. */

export interface SocketEvents {
  onOpen(): void
  onMessage(text: string): void
  onClose(): void
}

export interface BrowserPlatform {
  /** No event comes before it has returned. */
  openSocket(url: string, events: SocketEvents): { send(text: string): void; close(): void }
  /** Returns a function that cancels the timer. */
  after(ms: number, callback: () => void): () => void
  /** Monotonic. */
  nowMs(): number
  /** Returns 32 random bits. */
  random(): number
}

/** A longer delay would overflow, and end at once. */
const MAX_DELAY_MS = 2 ** 31 - 1

export const WEB_PLATFORM: BrowserPlatform = {
  openSocket(url, { onOpen, onMessage, onClose }) {
    const socket = new WebSocket(url)
    socket.onopen = onOpen
    socket.onmessage = ({ data }) => onMessage(data)
    socket.onclose = onClose
    socket.onerror = onClose
    return socket
  },
  after(ms, callback) {
    const timer = setTimeout(callback, Math.min(ms, MAX_DELAY_MS))
    return () => clearTimeout(timer)
  },
  nowMs: () => performance.now(),
  // `randomUUID` exists only in secure contexts.
  random: () => crypto.getRandomValues(new Uint32Array(1))[0] as number,
}
