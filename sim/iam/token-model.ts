/**
 * What a run knows of one session: its refresh tokens in their order. Whoever has the last one goes on; the one before gives
 * the same successor for a moment; any other ends the session.
 */

import { GRACE_MS } from '../../src/core/iam/token/session.ts'
import { Life } from './life.ts'

export interface Use {
  readonly generation: number
  readonly token: string
  readonly askedUs: number
  /** As long as the session is over at no time before the answer, this must succeed. */
  readonly mustWork: boolean
  /** Why it must not. */
  readonly mustFail: string | undefined
}

export class Line {
  readonly life = new Life()
  /** Of generation 1 and up. */
  readonly #tokens: string[] = []
  /** When the last token was first shown, and when somebody was told its successor. */
  #triedUs: number | undefined
  #rotatedUs = 0
  /** One client has it, and does one thing at a time. */
  isBusy = false

  constructor(token: string) {
    this.#tokens.push(token)
  }

  get generation(): number {
    return this.#tokens.length
  }

  /** `apartMs`: how far dates may differ. */
  use(generation: number, nowUs: number, apartMs: number): Use {
    const sinceMs = (nowUs - (this.#triedUs ?? nowUs)) / 1000
    const isLast = generation === this.generation
    if (isLast) this.#triedUs ??= nowUs
    return {
      generation,
      token: this.#tokens[generation - 1] as string,
      askedUs: nowUs,
      // Of a lost answer nobody knows whether the token was used: then time counts.
      mustWork: isLast && this.life.isGood && sinceMs < GRACE_MS - apartMs,
      mustFail: this.#whyNot(generation, nowUs, apartMs),
    }
  }

  #whyNot(generation: number, nowUs: number, apartMs: number): string | undefined {
    if (this.life.overUs !== undefined) return 'its session is over'
    if (generation < this.generation - 1) return 'its successor was used'
    const sinceMs = (nowUs - this.#rotatedUs) / 1000
    const isOld = generation === this.generation - 1 && sinceMs > GRACE_MS + apartMs
    return isOld ? 'it was used long ago' : undefined
  }

  /** Undefined: as it must be. */
  goesOn({ generation, mustFail }: Use, successor: string, nowUs: number): string | undefined {
    if (mustFail !== undefined) return `a refresh token was taken, though ${mustFail}`
    const known = this.#tokens[generation]
    if (known !== undefined && known !== successor) return 'a refresh token has two successors'
    if (known === undefined) {
      this.#tokens.push(successor)
      this.#triedUs = undefined
      this.#rotatedUs = nowUs
    }
    return undefined
  }

  /** Undefined: as it must be. */
  isRefused({ mustWork }: Use, nowUs: number): string | undefined {
    if (mustWork && this.life.isGood) return 'a good refresh token was refused'
    this.life.end(nowUs)
    return undefined
  }
}
