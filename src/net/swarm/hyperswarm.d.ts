declare module 'hyperdht' {
  const DHT: import('./stack.ts').DhtClass
  export default DHT
}

declare module 'hyperswarm' {
  const Hyperswarm: import('./stack.ts').SwarmClass
  export default Hyperswarm
}
/** As much of udx, the transport below hyperswarm, as `long-reads.ts` and `long-packets.ts` use. */
declare module 'udx-native/lib/stream.js' {
  export default class UdxStream {
    readonly mtu: number
    /** Its state, as bytes and as words. */
    readonly _handle: Uint8Array
    readonly _view16: Uint16Array
    /** The room that is left for what arrives. */
    _buffer: Uint8Array
    /** Cuts what has arrived from that room. udx goes on with the room that it finds afterwards. */
    _consumeData(length: number): Uint8Array
    on(event: 'data', listener: (piece: Uint8Array) => void): this
  }
}
declare module 'udx-native/binding.js' {
  const binding: {
    readonly offsetof_udx_stream_t_mtu: number
    udx_napi_stream_set_mode(handle: Uint8Array, mode: number): void
  }
  export default binding
}
