/** Module declarations for hyperswarm and the packages under it, which ship no types. */

declare module 'hyperdht' {
  const DHT: import('./hyperswarm-types.ts').DhtClass
  export default DHT
}

declare module 'hyperswarm' {
  const Hyperswarm: import('./hyperswarm-types.ts').SwarmClass
  export default Hyperswarm
}

declare module '@hyperswarm/secret-stream' {
  const NoiseStream: import('./hyperswarm-types.ts').SecretStreamClass
  export default NoiseStream
}

declare module 'udx-native' {
  const UDX: new () => import('./hyperswarm-types.ts').Udx
  export default UDX
}
