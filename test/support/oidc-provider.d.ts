/** Type declarations for the subset of `oidc-provider` that tests use. The package ships none. */

declare module 'oidc-provider' {
  import type { RequestListener } from 'node:http'

  export class Provider {
    constructor(issuer: string, configuration: object)
    callback(): RequestListener
  }
}
