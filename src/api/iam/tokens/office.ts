/** Everything about tokens on one thread, put together. */

import { FailedLogins } from '../../../core/iam/token/failed-logins.ts'
import { AccessReader } from './access-reader.ts'
import { TokenAuthenticator } from './authenticator.ts'
import { ClientProof } from './client-proof.ts'
import { Credentials } from './credentials.ts'
import { TokenDesk } from './desk.ts'
import { Issuers } from './issuers.ts'
import { Keyring } from './keyring.ts'
import { Mint } from './mint.ts'
import { NotedDesk } from './noted-desk.ts'
import { Guests } from './outside/guests.ts'
import type { TokenParts } from './parts.ts'
import { Revoker } from './revoker.ts'
import { Sessions } from './sessions.ts'

export class TokenOffice {
  readonly issuer: string
  readonly keyring: Keyring
  readonly credentials: Credentials
  readonly authenticator: TokenAuthenticator
  readonly proof: ClientProof
  readonly guests: Guests
  readonly issuers: Issuers
  readonly revoker: Revoker
  readonly desk: TokenDesk
  readonly #parts: TokenParts
  readonly #failures = new FailedLogins()

  constructor(parts: TokenParts) {
    const keyring = new Keyring(parts)
    const revoker = new Revoker(parts)
    const credentials = new Credentials({ ...parts, revoker })
    const reader = new AccessReader(parts, keyring)
    const sessions = new Sessions({ ...parts, keyring, revoker })
    this.#parts = parts
    this.issuer = parts.issuer
    this.keyring = keyring
    this.credentials = credentials
    this.revoker = revoker
    this.authenticator = new TokenAuthenticator({ ...parts, reader, credentials })
    this.proof = new ClientProof({ ...parts, credentials, authenticator: this.authenticator })
    this.guests = new Guests(parts)
    this.issuers = new Issuers(parts)
    const mint = new Mint(parts, keyring)
    this.desk = new TokenDesk({ ...parts, mint, reader, sessions, revoker })
  }

  /** The desk, for whoever asks from this address. */
  deskFor(source: string | undefined): NotedDesk {
    const { desk, proof } = this
    return new NotedDesk({ ...this.#parts, desk, proof, failures: this.#failures }, source ?? '')
  }
}
