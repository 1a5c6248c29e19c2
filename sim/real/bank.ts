/** Transfers between accounts in FlareDB transactions. Every snapshot must hold the same total. */

import { type FlareClient, textOf } from '../../src/client/flaredb/index.ts'
import type { Outcome } from '../clients/history.ts'
import type { RandomStream } from '../engine/world/random.ts'
import type { History } from './history.ts'
import { regionsOf } from './operator.ts'

/** At both ends of the key space, so that transfers cross regions wherever it is split. */
const ACCOUNTS = Array.from({ length: 8 }, (_, i) => `${i < 4 ? 'a' : 'z'}-account/${i}`)
const BALANCE = 100
const TOTAL = ACCOUNTS.length * BALANCE

/** Also splits the accounts between two regions. Safe to repeat until the first transfer. */
export async function openAccounts(client: FlareClient): Promise<void> {
  await client.transact(async (transaction) => {
    for (const account of ACCOUNTS) transaction.namespace().put(account, String(BALANCE))
  })
  const [region, ...others] = await regionsOf(client)
  if (region === undefined || others.length > 0) return
  await client.admin.split(region.id, [ACCOUNTS[ACCOUNTS.length / 2] as string])
}

export function transfer(
  history: History,
  client: FlareClient,
  random: RandomStream,
): Promise<Outcome<unknown>> {
  const from = random.pick(ACCOUNTS)
  const to = random.pick(ACCOUNTS.filter((account) => account !== from))
  const amount = random.between(1, 20)
  const send = () =>
    client.transact(async (transaction) => {
      const accounts = transaction.namespace()
      const rows = await accounts.getMany([from, to])
      const [source, target] = rows.map(({ value }) => Number(textOf(value)))
      accounts.put(from, String(Number(source) - amount))
      accounts.put(to, String(Number(target) + amount))
    })
  return history.call(true, send)
}

/** Resolves with whether the call succeeded. */
export async function checkTotal(
  history: History,
  client: FlareClient,
  caller: string,
): Promise<boolean> {
  const outcome = await history.call(false, () =>
    client.transact((transaction) => transaction.namespace().getMany(ACCOUNTS)),
  )
  if (!outcome.ok) return false
  const balances = outcome.value.value.map(({ value }) => Number(textOf(value)))
  const total = balances.reduce((sum, balance) => sum + balance, 0)
  if (total !== TOTAL) {
    const message = `${caller} read the balances ${balances.join(', ')}, which add up to ${total}, not ${TOTAL}`
    history.violations.push({ invariant: 'flare.bank', message, atUs: outcome.endUs })
  }
  return true
}
