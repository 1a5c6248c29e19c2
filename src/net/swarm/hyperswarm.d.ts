/** Module declarations for hyperdht and hyperswarm, which ship no types. */

declare module 'hyperdht' {
  const DHT: import('./hyperswarm-types.ts').DhtClass
  export default DHT
}

declare module 'hyperswarm' {
  const Hyperswarm: import('./hyperswarm-types.ts').SwarmClass
  export default Hyperswarm
}
