/** Sessions by refresh tokens: begun by a login, carried on, ended. What is kept of one tells nobody its tokens. */

import { bad, good, type Outcome } from '../../../core/iam/outcome.ts'
import { subjectOf } from '../../../core/iam/token/claims.ts'
import {
  type Refreshed,
  refresh,
  type Session,
  type SessionEnd,
} from '../../../core/iam/token/session.ts'
import { SESSIONS, sessionKey, sessionRecord } from '../formats/tokens/records.ts'
import { type RefreshToken, readRefresh, writeRefresh } from '../formats/tokens/refresh-token.ts'
import type { StoredRows } from '../state/record-store.ts'
import type { Keyring } from './keyring.ts'
import { newId } from './mint.ts'
import type { TokenParts } from './parts.ts'
import type { Revoker } from './revoker.ts'

/** However often it is refreshed. */
export const SESSION_MS = 30 * 86_400_000
/** Sessions that are looked at when one begins: those that are over go. */
const SWEPT = 32

export type Begun = Pick<Session, 'principal' | 'client' | 'scope'>

export interface Carried {
  readonly id: string
  readonly session: Session
  readonly token: string
}

/** The session as it is now, and what came of the token. */
interface Refreshing {
  readonly is: Refreshed['is']
  readonly session: Session
}

export interface SessionParts extends Pick<TokenParts, 'ledger' | 'book' | 'draw'> {
  readonly keyring: Keyring
  readonly revoker: Revoker
}

export class Sessions {
  readonly #parts: SessionParts
  #sweptUpTo: string = SESSIONS.from

  constructor(parts: SessionParts) {
    this.#parts = parts
  }

  async begin(begun: Begun, nowMs: number): Promise<Outcome<Carried>> {
    const cut = this.#parts.book.voidUntil(subjectOf(begun.principal))
    const root = await this.#parts.keyring.root(nowMs)
    if (!root.ok) return root
    const id = newId(this.#parts.draw)
    const session: Session = {
      ...begun,
      createdMs: nowMs,
      cut,
      expiresMs: nowMs + SESSION_MS,
      generation: 1,
      rotatedMs: nowMs,
      ended: undefined,
    }
    const key = sessionKey(id)
    const kept = await this.#parts.ledger.changeUncached([key], () =>
      good({ rows: [{ key, value: sessionRecord.encode(session) }], value: undefined }),
    )
    if (!kept.ok) return kept
    void this.#sweep(nowMs)
    return good({ id, session, token: writeRefresh({ session: id, generation: 1 }, root.value) })
  }

  /**
   * The successor of a refresh token. One that was used before ends its session. `check` may refuse while nothing has
   * happened yet, so that the token stays good.
   */
  async carryOn(
    text: string,
    nowMs: number,
    check: (session: Session) => Outcome<unknown>,
  ): Promise<Outcome<Carried>> {
    const { keyring, book } = this.#parts
    const root = await keyring.root(nowMs)
    if (!root.ok) return root
    const token = readRefresh(text, root.value)
    if (token === undefined) return OVER
    const refreshed = await this.#refresh(token, nowMs, check)
    if (!refreshed.ok) return refreshed
    const { is, session } = refreshed.value
    if (is === 'reused') {
      const ended = await this.end(token.session, 'reused')
      return ended.ok ? OVER : ended
    }
    const voidMs = book.voidUntil(subjectOf(session.principal))
    if (is === 'over' || session.cut < voidMs) return OVER
    const { generation } = session
    const successor = writeRefresh({ session: token.session, generation }, root.value)
    return good({ id: token.session, session, token: successor })
  }

  /** Its access tokens end with it, on all nodes. */
  async end(id: string, why: SessionEnd): Promise<Outcome<undefined>> {
    // Whoever has an old token of it could have it ended for ever.
    if (this.#parts.book.isRevoked(id)) return good(undefined)
    const key = sessionKey(id)
    return this.#parts.revoker.revokeWith(id, [key], (found) => {
      const session = sessionIn(found, key)
      if (session === undefined) return good({ rows: [] })
      const value = sessionRecord.encode({ ...session, ended: why })
      return good({ rows: [{ key, value }] })
    })
  }

  /** The session whose token this is, if it was ever one of ours. */
  async idOf(text: string, nowMs: number): Promise<Outcome<string | undefined>> {
    const root = await this.#parts.keyring.root(nowMs)
    return root.ok ? good(readRefresh(text, root.value)?.session) : root
  }

  async #refresh(
    { session: id, generation }: RefreshToken,
    nowMs: number,
    check: (session: Session) => Outcome<unknown>,
  ): Promise<Outcome<Refreshing>> {
    const key = sessionKey(id)
    const kept = await this.#parts.ledger.changeUncached<Refreshing>([key], (found) => {
      const session = sessionIn(found, key)
      if (session === undefined) return OVER
      const refreshed = refresh(session, generation, nowMs)
      const { is } = refreshed
      if (is !== 'rotated') return good({ rows: [], value: { is, session } })
      const checked = check(session)
      if (!checked.ok) return checked
      const value = sessionRecord.encode(refreshed.session)
      return good({ rows: [{ key, value }], value: { is, session: refreshed.session } })
    })
    return kept.ok ? good(kept.value.value) : kept
  }

  /** Some of the others, and the next time some more: what is over was kept long enough. */
  async #sweep(nowMs: number): Promise<void> {
    const { ledger } = this.#parts
    const range = { from: this.#sweptUpTo, to: SESSIONS.to, limit: SWEPT }
    const page = await ledger.page(range)
    if (!page.ok) return
    const { rows } = page.value
    const last = rows.at(-1)
    this.#sweptUpTo = last === undefined || rows.length < SWEPT ? SESSIONS.from : `${last.key}\0`
    const over = rows.filter(({ value }) => sessionRecord.decode(value).expiresMs <= nowMs)
    if (over.length === 0) return
    const keys = over.map(({ key }) => key)
    const gone = keys.map((key) => ({ key, value: undefined }))
    await ledger.changeUncached(keys, () => good({ rows: gone, value: undefined }))
  }
}

function sessionIn(found: StoredRows, key: string): Session | undefined {
  const row = found.get(key)
  return row && sessionRecord.decode(row.value)
}

const OVER = bad('denied', 'the refresh token is over: log in again')
