/** Types for the subset of hyperswarm and hyperdht that the links use. Neither package ships types. */

export interface KeyPair {
  readonly publicKey: Buffer
  readonly secretKey: Buffer
}

export interface Endpoint {
  readonly host: string
  readonly port: number
}

/** An encrypted stream in which every write arrives as one `data`. */
export interface SecretStream {
  readonly remotePublicKey: Buffer
  /** Set after `open`. The same 64 bytes at both ends, unique to the connection. */
  readonly handshakeHash: Buffer | null
  readonly rawStream: { readonly remoteHost: string; readonly remotePort: number } | null
  /** Returns false above the high-water mark; wait for `drain`. */
  write(message: Uint8Array): boolean
  end(): void
  destroy(error?: Error): void
  setKeepAlive(ms: number): void
  setTimeout(ms: number): void
  on(event: 'open' | 'close' | 'drain', listener: () => void): this
  on(event: 'error', listener: (error: Error) => void): this
  on(event: 'data', listener: (message: Buffer) => void): this
}

export interface DhtOptions {
  readonly bootstrap: readonly string[]
  readonly host: string
  readonly port: number
  readonly ephemeral: boolean
  readonly firewalled: boolean
  readonly connectionKeepAlive: number
}

export interface ConnectOptions {
  readonly keyPair?: KeyPair
  /**
   * DHT nodes to send the handshake through; a member's own address reaches it directly. See
   * https://docs.pears.com/p2p/reference/building-blocks/hyperdht/#connectoptions.
   */
  readonly relayAddresses?: readonly Endpoint[]
}

export interface DhtServer {
  listen(keyPair: KeyPair): Promise<void>
  close(): Promise<void>
  on(event: 'connection', listener: (stream: SecretStream) => void): this
}

export interface Dht {
  once(event: 'listening', listener: () => void): this
  fullyBootstrapped(): Promise<void>
  address(): Endpoint
  connect(publicKey: Buffer, options: ConnectOptions): SecretStream
  createServer(): DhtServer
  destroy(options?: { force?: boolean }): Promise<void>
}

export interface Discovery {
  refresh(): Promise<unknown>
}

export interface PeerInfo {
  readonly publicKey: Buffer
  readonly topics: readonly Buffer[]
}

export interface Swarm {
  /** All discovered or connected peers, by public key in hex. */
  readonly peers: ReadonlyMap<string, PeerInfo>
  join(topic: Buffer, options: { client: boolean; server: boolean }): Discovery
  listen(): Promise<void>
  destroy(): Promise<void>
  on(event: 'connection', listener: (stream: SecretStream) => void): this
}

export interface DhtClass {
  new (options: DhtOptions): Dht
  /** Creates a node with a known address that serves requests immediately. */
  bootstrapper(port: number, host: string, options: Partial<DhtOptions>): Dht
  keyPair(seed: Uint8Array): KeyPair
}

export type SwarmClass = new (options: {
  readonly dht: Dht
  readonly keyPair: KeyPair
  readonly maxPeers: number
}) => Swarm
