/**
 * Token offices on the nodes of an inline cluster, over its real ledger. Each node's book is filled when the test says
 * so: until then it does not know what the others did.
 */

import assert from 'node:assert/strict'
import { SYSTEM } from '../../src/actors/chainfire/system/group.ts'
import { type AdminNote, FOLLOWED } from '../../src/actors/iam/rows.ts'
import type { Caller } from '../../src/api/gate/caller.ts'
import { tokenChange } from '../../src/api/iam/formats/tokens/records.ts'
import { RecordStore } from '../../src/api/iam/state/record-store.ts'
import type { TokenEvent, Witness } from '../../src/api/iam/tokens/noted-desk.ts'
import { TokenOffice } from '../../src/api/iam/tokens/office.ts'
import { type FetchJson, fetchJson } from '../../src/api/iam/tokens/outside/guarded-fetch.ts'
import type { TokenPolicy } from '../../src/api/iam/tokens/parts.ts'
import type { NodeName } from '../../src/base/ids.ts'
import type { Clock } from '../../src/base/ports/clock.ts'
import { NOOP_METER } from '../../src/base/ports/meter.ts'
import type { Outcome } from '../../src/core/iam/outcome.ts'
import { TokenBook } from '../../src/core/iam/token/book.ts'
import type { PrincipalRef } from '../../src/core/iam/types.ts'
import { Status } from '../../src/rpc/grpc/status.ts'
import { secureRandomBytes } from '../../src/runtime/threads/real-clock.ts'
import { letTimePass } from './passing-time.ts'
import { RegionCluster } from './region-cluster.ts'

export const ISSUER = 'https://plasma.test'
export const CI: PrincipalRef = { kind: 'service-account', id: 'ci' }
export const ADA: PrincipalRef = { kind: 'user', id: 'ada' }

export const NOTE: AdminNote = {
  atMs: 0,
  actor: 'user/ada',
  action: 'iam:credential:create',
  target: 'service-account/ci',
  source: '',
  reason: '',
}

/** A date that tests move; it also goes on by itself with the monotonic clock. */
export class MovedClock implements Clock {
  wall = 1_800_000_000_000
  monotonic = 1_000
  wallMs = (): number => this.wall
  monotonicMs = (): number => this.monotonic

  pass(ms: number): void {
    this.wall += ms
    this.monotonic += ms
  }
}

export class TokenWorld {
  readonly clock = new MovedClock()
  /** Who is disabled, as `user/ada`. */
  readonly disabled = new Set<string>()
  /** `service-account/ci iam:token:act-for user/ada`. */
  readonly rights = new Set<string>()
  fetch: FetchJson = fetchJson
  issuer = ISSUER
  /** What the audit was told. */
  readonly noted: TokenEvent[] = []
  readonly audit = { isFull: false }
  readonly #cluster = new RegionCluster({ nodes: 3 })
  #time: { stop(): Promise<void> } | undefined

  async open(): Promise<void> {
    await this.#cluster.leader(20_000, SYSTEM)
    this.#time = letTimePass(this.#cluster)
  }

  async close(): Promise<void> {
    await this.#time?.stop()
    for (const name of this.#cluster.names) this.#cluster.crash(name)
  }

  node(at: 0 | 1 | 2, secrets: readonly string[] = ['secret']): TokenNode {
    const node = this.#cluster.names[at] as NodeName
    const options = { node, founders: this.#cluster.names, timeoutMs: 8_000 }
    const ledger = new RecordStore(this.#cluster.node(node).external(1), options)
    return new TokenNode(ledger, this, secrets)
  }

  policy: TokenPolicy = {
    isKnown: true,
    isActive: ({ kind, id }) => !this.disabled.has(`${kind}/${id}`),
    may: ({ principal, scope }, action, resource) =>
      scope === '' &&
      this.rights.has(
        `${principal.kind}/${principal.id} ${action} ${resource.kind}/${resource.id}`,
      ),
  }
}

export class TokenNode extends TokenOffice {
  readonly book: TokenBook
  readonly ledger: RecordStore

  constructor(
    ledger: RecordStore,
    { clock, policy, fetch, issuer, noted, audit }: TokenWorld,
    secrets: readonly string[],
  ) {
    const book = new TokenBook()
    const catchUp = () => readInto(book, ledger)
    const bootstrap = () => undefined
    const witness: Witness = async (event) => {
      noted.push(event)
      return !audit.isFull
    }
    super({
      ledger,
      book,
      catchUp,
      policy,
      clock,
      draw: secureRandomBytes,
      issuer,
      secrets,
      fetch,
      bootstrap,
      meter: NOOP_METER,
      witness,
    })
    this.book = book
    this.ledger = ledger
  }

  /** Everything that any node has done until now. */
  follow(): Promise<void> {
    return readInto(this.book, this.ledger)
  }

  /** Who shows this, as a client of the cluster; a text: why he is nobody. */
  async whoShows(token: string): Promise<Caller | string> {
    const fields = { authorization: `Bearer ${token}` }
    const who = await this.authenticator.whoAsks({ fields, peer: NO_PEER })
    return who instanceof Status ? who.message : who
  }
}

async function readInto(book: TokenBook, ledger: RecordStore): Promise<void> {
  const { rows } = must(await ledger.page({ ...FOLLOWED, limit: 1_000 }))
  book.renew()
  for (const { key, value } of rows) {
    const change = tokenChange(key, value)
    if (change !== undefined) book.take(change)
  }
  book.renewed()
}

export const NO_PEER = { address: '10.0.0.1', certificate: undefined }

export function must<T>(outcome: Outcome<T>): T {
  assert.ok(outcome.ok, outcome.ok ? '' : outcome.problem.text)
  return outcome.value
}

export const why = (outcome: Outcome<unknown>): string =>
  outcome.ok ? 'done' : outcome.problem.reason
