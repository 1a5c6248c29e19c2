/**
 * The desk as windows use it: what it does is on record before anybody is told. A token of which the audit could not take
 * a record is not given out.
 */

import type { Clock } from '../../../base/ports/clock.ts'
import type { Meter } from '../../../base/ports/meter.ts'
import { bad, type Outcome } from '../../../core/iam/outcome.ts'
import { subjectOf } from '../../../core/iam/token/claims.ts'
import type { FailedLogins } from '../../../core/iam/token/failed-logins.ts'
import type { PrincipalRef } from '../../../core/iam/types.ts'
import type { ClientProof } from './client-proof.ts'
import type { Client, ExchangeWish, Grant, TokenDesk } from './desk.ts'

export interface TokenEvent {
  readonly action:
    | 'iam:token:issue'
    | 'iam:token:refresh'
    | 'iam:token:exchange'
    | 'iam:token:revoke'
    | 'iam:token:introspect'
  /** Whose token it is; undefined: nobody known. */
  readonly principal: PrincipalRef | undefined
  /** Empty: it was done. */
  readonly refusal: string
  /** The address it was asked from. */
  readonly source: string
  readonly details: Readonly<Record<string, string>>
}

/** False: nobody can tell whether it is on record. Of refusals it does not matter. */
export type Witness = (event: TokenEvent) => Promise<boolean>

/** What somebody logs in with: an API key or token, of the account that he names, or what his key pair signed. */
export type Shown =
  | { readonly secret: string; readonly account?: string | undefined }
  | { readonly assertion: string }

export interface NotedDeskParts {
  readonly desk: TokenDesk
  readonly proof: ClientProof
  readonly failures: FailedLogins
  readonly clock: Clock
  readonly meter: Meter
  readonly witness: Witness
}

export class NotedDesk {
  readonly #parts: NotedDeskParts
  readonly #desk: TokenDesk
  readonly #source: string

  constructor(parts: NotedDeskParts, source: string) {
    this.#parts = parts
    this.#desk = parts.desk
    this.#source = source
  }

  /**
   * Who asks, and for what. Where too many have failed, no other node is asked and no token read for the next one, and he is
   * told to wait; but a good key is good whatever others have tried, so nobody can lock its owner out.
   */
  async client(
    shown: Shown,
    action: TokenEvent['action'] = 'iam:token:issue',
  ): Promise<Outcome<Client>> {
    const { failures, clock, meter } = this.#parts
    const account = ('secret' in shown && shown.account) || ''
    const tooMany = failures.tooMany(this.#source, account, clock.monotonicMs())
    const client = await this.#proven(shown, tooMany)
    if (client.ok || client.problem.reason !== 'denied') return client
    if (tooMany) meter.count('plasma_iam_logins_held_back_total')
    else failures.failed(this.#source, account, clock.monotonicMs())
    const refused = tooMany ? TOO_OFTEN : client
    await this.#note(action, undefined, refused)
    return refused
  }

  #proven(shown: Shown, atOnce: boolean): Promise<Outcome<Client>> {
    const { proof } = this.#parts
    return 'secret' in shown
      ? proof.bySecret(shown.secret, shown.account, atOnce)
      : proof.bySignature(shown.assertion, atOnce)
  }

  async forClient(client: Client, wished: string): Promise<Outcome<Grant>> {
    const grant = await this.#desk.forClient(client, wished)
    return this.#note('iam:token:issue', client.principal, grant)
  }

  async forGuest(guest: PrincipalRef, wished: string): Promise<Outcome<Grant>> {
    return this.#note('iam:token:issue', guest, await this.#desk.forGuest(guest, wished))
  }

  async refresh(token: string, wished: string): Promise<Outcome<Grant>> {
    const grant = await this.#desk.refresh(token, wished)
    return this.#note(
      'iam:token:refresh',
      grant.ok ? grant.value.access.principal : undefined,
      grant,
    )
  }

  async exchange(client: Client, token: string, wish: ExchangeWish): Promise<Outcome<Grant>> {
    const grant = await this.#desk.exchange(client, token, wish)
    const principal = grant.ok ? grant.value.access.principal : client.principal
    return this.#note('iam:token:exchange', principal, grant, { by: subjectOf(client.principal) })
  }

  async revoke(token: string): Promise<Outcome<undefined>> {
    return this.#note('iam:token:revoke', undefined, await this.#desk.revoke(token))
  }

  async #note<T extends Grant | undefined>(
    action: TokenEvent['action'],
    principal: PrincipalRef | undefined,
    outcome: Outcome<T>,
    more: TokenEvent['details'] = {},
  ): Promise<Outcome<T>> {
    const access = outcome.ok ? outcome.value?.access : undefined
    const details = { ...more, ...(access && { token: access.id, scope: access.scope ?? '' }) }
    const refusal = outcome.ok ? '' : outcome.problem.text
    const isNoted = await this.#parts.witness({
      action,
      principal,
      refusal,
      source: this.#source,
      details,
    })
    return isNoted || !outcome.ok ? outcome : UNNOTED
  }
}

export const STRANGER = bad('denied', 'the proof is wrong, or not good any more')
const TOO_OFTEN = bad(
  'too-often',
  'too many logins from your address have failed: wait some seconds, and mend what they show',
)
const UNNOTED = bad('unavailable', 'the audit of this node takes no record of it: ask another node')
