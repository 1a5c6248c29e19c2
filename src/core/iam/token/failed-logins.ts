/**
 * How often logins have failed of late, by the address they came from: of one account there, and of all. Strangers elsewhere
 * count for nobody here. A failure is forgotten after a while; what is remembered is bounded.
 */

import { parseIp } from '../../../base/ip.ts'
import { type Allowance, Spent } from '../spent.ts'

export const OF_ACCOUNT: Allowance = { most: 10, eachMs: 6_000 }
export const OF_ADDRESS: Allowance = { most: 100, eachMs: 600 }
const ACCOUNT_MAX = 128

export class FailedLogins {
  readonly #failures = new Spent()

  get remembered(): number {
    return this.#failures.remembered
  }

  tooMany(address: string, account: string, nowMs: number): boolean {
    return namesOf(address, account).some(([name, allowance]) =>
      this.#failures.isAll(name, allowance, nowMs),
    )
  }

  failed(address: string, account: string, nowMs: number): void {
    for (const [name, allowance] of namesOf(address, account)) {
      this.#failures.add(name, allowance, nowMs)
    }
  }
}

function namesOf(address: string, account: string): readonly (readonly [string, Allowance])[] {
  const from = networkOf(address)
  return [
    [from, OF_ADDRESS],
    [`${from} ${account.slice(0, ACCOUNT_MAX)}`, OF_ACCOUNT],
  ]
}

/** IPv6 addresses are counted by /64 prefix, because one host usually controls a whole /64. */
function networkOf(address: string): string {
  return parseIp(address)?.toByteArray().slice(0, 8).join('.') ?? address
}
