/**
 * The one way to change what IAM keeps: read, decide, write if nothing of what was read has changed, else begin anew.
 * An administrative change and its audit record are one transaction, so neither is ever there without the other.
 *
 * Works on every node. A decision is a pure function and may be asked several times. Changes that nodes follow are
 * totally ordered by the head that each of them writes.
 */

import { deleteOf, putOf, rangeOf, unchanged } from '../../../actors/chainfire/system/requests.ts'
import { assert } from '../../../base/assert.ts'
import type { Bytes } from '../../../base/bytes.ts'
import { bad, type Done, good, type Outcome } from '../../../core/iam/outcome.ts'
import type { Outside } from '../../../runtime/outside.ts'
import {
  type AdminNote,
  accompanying,
  HEAD_KEY,
  isFollowed,
  type LedgerPut,
} from '../../../wire/iam-ledger.ts'
import { Attempt } from '../../flaredb/router/attempt.ts'
import { SystemGroup, type SystemGroupOptions, storable, type Viewed } from './system-group.ts'

export interface LedgerOptions extends SystemGroupOptions {
  /** What a call may take at most, with all its tries. */
  readonly timeoutMs: number
}

export interface LedgerRow {
  readonly key: string
  readonly value: Bytes
  /** At which it was written last. */
  readonly revision: number
}

/** What was read, by key; a key that is not there has no row. */
export type LedgerRows = ReadonlyMap<string, LedgerRow>

export interface Decided<T> {
  readonly rows: readonly LedgerPut[]
  readonly value: T
  /** Of every administrative change; tokens come and go without, their events are written elsewhere. */
  readonly note?: AdminNote
}

export type Decide<T> = (found: LedgerRows) => Outcome<Decided<T>>

export interface Changed<T> {
  readonly value: T
  /** From which on the change is there; of what was read, if nothing had to be changed. */
  readonly revision: number
}

export interface LedgerPage {
  readonly rows: readonly LedgerRow[]
  /** Of the state that was read. */
  readonly revision: number
}

export interface LedgerRange {
  readonly from: string
  readonly to: string
  readonly limit: number
  /** Of an earlier page, for all pages of one state; newest without. */
  readonly revision?: number
}

/** So often a change begins anew because others were faster. */
const TRIES = 50
/** Changes of one thread that wait for their turn. */
const WAITING_MAX = 1_000

export class Ledger {
  readonly #outside: Outside
  readonly #group: SystemGroup
  readonly #timeoutMs: number
  readonly #waiting: (() => void)[] = []
  #changing = false

  constructor(outside: Outside, options: LedgerOptions) {
    this.#outside = outside
    this.#group = new SystemGroup(outside, options)
    this.#timeoutMs = options.timeoutMs
  }

  /** All of one state, with every change in it that was answered before. */
  read(keys: readonly string[], done: Done<LedgerRows>): void {
    this.#read(keys, this.#attempt(), (viewed) =>
      done(viewed.ok ? good(rowsOf(viewed.value)) : viewed),
    )
  }

  page({ from, to, limit, revision = 0 }: LedgerRange, done: Done<LedgerPage>): void {
    const range = { ...rangeOf(from, to, limit), revision }
    this.#group.view([range], this.#attempt(), (viewed) => {
      if (!viewed.ok) done(viewed)
      else done(good({ revision: viewed.value.revision, rows: [...rowsOf(viewed.value).values()] }))
    })
  }

  /**
   * `keys` are all that the decision stands on: it is made again if one of them has changed. One after another: two
   * of a thread would only take turns in failing.
   */
  change<T>(keys: readonly string[], decide: Decide<T>, done: Done<Changed<T>>): void {
    const attempt = this.#attempt()
    const begin = (): void => {
      this.#changing = true
      this.#try({ keys: [HEAD_KEY, ...keys], decide, attempt, tries: 0 }, (outcome) => {
        this.#changing = false
        this.#waiting.shift()?.()
        done(outcome)
      })
    }
    if (!this.#changing) begin()
    else if (this.#waiting.length < WAITING_MAX) this.#waiting.push(begin)
    else done(FULL)
  }

  /** The same for what nodes do not follow (`KEPT`), with no record of it: any number at a time. */
  keep<T>(keys: readonly string[], decide: Decide<T>, done: Done<Changed<T>>): void {
    this.#try({ keys, decide, attempt: this.#attempt(), tries: 0 }, done)
  }

  #try<T>(asked: Asked<T>, done: Done<Changed<T>>): void {
    const { keys, decide, attempt } = asked
    this.#read(keys, attempt, (viewed) => {
      if (!viewed.ok) {
        done(viewed)
        return
      }
      const found = rowsOf(viewed.value)
      const decided = storable(() => decide(found))
      if (!decided.ok) done(decided)
      else if (decided.value.rows.length === 0) {
        done(good({ value: decided.value.value, revision: viewed.value.revision }))
      } else this.#write(asked, found, decided.value, done)
    })
  }

  #write<T>(asked: Asked<T>, found: LedgerRows, decided: Decided<T>, done: Done<Changed<T>>): void {
    const { keys, attempt } = asked
    const { value } = decided
    const compare = keys.map((key) => unchanged(key, found.get(key)?.revision ?? 0))
    const rows = storable(() =>
      good(keys.includes(HEAD_KEY) ? withHead(found, decided) : keptOnly(decided)),
    )
    if (!rows.ok) {
      done(rows)
      return
    }
    const ops = rows.value.map((row) =>
      row.value === undefined ? deleteOf(row.key) : putOf(row.key, row.value),
    )
    this.#group.write(compare, ops, attempt, (written) => {
      if (!written.ok) done(written)
      else if (written.value !== 'conflict') done(good({ value, revision: written.value.revision }))
      else if (asked.tries === TRIES) done(BUSY)
      else {
        const again = { ...asked, tries: asked.tries + 1 }
        attempt.again(0, BUSY, () => this.#try(again, done), done)
      }
    })
  }

  #read(keys: readonly string[], attempt: Attempt, done: Done<Viewed>): void {
    this.#group.view(
      keys.map((key) => rangeOf(key)),
      attempt,
      done,
    )
  }

  #attempt(): Attempt {
    return new Attempt(this.#outside, this.#timeoutMs)
  }
}

interface Asked<T> {
  readonly keys: readonly string[]
  readonly decide: Decide<T>
  readonly attempt: Attempt
  readonly tries: number
}

const BUSY = bad('conflict', 'others change the same things all the time: try again')
const FULL = bad('unavailable', `${WAITING_MAX} changes wait on this node already: try again`)

const withHead = (found: LedgerRows, { rows, note }: Decided<unknown>): readonly LedgerPut[] => [
  ...rows,
  ...accompanying(found.get(HEAD_KEY)?.value, rows, note),
]

function keptOnly({ rows, note }: Decided<unknown>): readonly LedgerPut[] {
  assert(
    note === undefined && !rows.some(({ key }) => isFollowed(key)),
    'followed rows are changed',
  )
  return rows
}

const rowsOf = ({ ranges }: Viewed): LedgerRows =>
  new Map(
    ranges.flat().map(({ key, value, modRevision: revision }) => [key, { key, value, revision }]),
  )
