/**
 * Reads a chain from its beginning and names each record that is not what it was: changed, missing, in another's
 * place, or written anew together with all behind it. The last is seen by claims: what somebody signed, or keeps
 * elsewhere, of how far the chain was and with which hash.
 */

import { type Bytes, equalBytes } from '../../../base/bytes.ts'
import type { Digest } from '../../../base/ports/digest.ts'
import { type Head, type Link, readLink } from './chain.ts'

/** That the chain went so far, with this hash. */
export interface Claim extends Head {
  /** Whose word it is, for people. */
  readonly by: string
}

/** `forged`: not a record, but what was signed or noted of the chain. */
export type Fault = 'edited' | 'missing' | 'misplaced' | 'rewritten' | 'forged'

export interface Finding {
  readonly fault: Fault
  /** The records from `seq` to `to`. */
  readonly seq: number
  readonly to: number
  readonly says: string
}

export interface ChainVerdict {
  readonly findings: readonly Finding[]
  /** More than are listed. */
  readonly found: number
  readonly first: number
  readonly last: number
  readonly records: number
}

const LISTED = 100

export class ChainVerifier {
  readonly #digest: Digest
  /** By number, those still to come first. */
  readonly #claims: readonly Claim[]
  #claimed = 0
  /** The last claim that holds: what lies up to there is as it was. */
  #sure: number
  readonly #begin: Head
  #last: number
  /** Undefined behind a record that is at fault: then the next one's word is taken. */
  #hash: Bytes | undefined
  readonly #findings: Finding[] = []
  #found = 0
  #records = 0

  /** `begin`: what the first record there has to follow. */
  constructor(begin: Head, claims: readonly Claim[], digest: Digest) {
    this.#digest = digest
    this.#begin = begin
    this.#sure = begin.seq
    this.#last = begin.seq
    this.#hash = begin.hash
    this.#claims = claims.filter(({ seq }) => seq > begin.seq).sort((a, b) => a.seq - b.seq)
  }

  /** What lies in the place of record `seq`; undefined: its checksum says that it is damaged. In order. */
  take(seq: number, stored: Bytes | undefined): void {
    if (seq > this.#last + 1) {
      this.#find('missing', this.#last + 1, seq - 1, 'is missing')
      this.#hash = undefined
    }
    this.#records += 1
    const link = stored && readLink(stored, this.#digest)
    if (link === undefined) this.#find('edited', seq, seq, 'is not what was written')
    else if (link.seq !== seq) {
      this.#find('misplaced', seq, seq, `is not there: record ${link.seq} stands in its place`)
    } else this.#follow(link)
    this.#hash = link?.seq === seq ? link.hash.slice() : undefined
    this.#last = seq
    this.#compare(seq)
  }

  /** Nothing follows. */
  close(): ChainVerdict {
    const most = this.#claims.at(-1)
    if (most !== undefined && most.seq > this.#last) {
      const says = `is cut off: ${most.by} says that the chain went on to ${most.seq}`
      this.#find('missing', this.#last + 1, most.seq, says)
    }
    return {
      findings: this.#findings,
      found: this.#found,
      first: this.#begin.seq + 1,
      last: this.#last,
      records: this.#records,
    }
  }

  #follow({ seq, previous }: Link): void {
    if (this.#hash === undefined || equalBytes(previous, this.#hash)) return
    if (seq === this.#begin.seq + 1) {
      this.#find('edited', seq, seq, 'does not follow the beginning of this chain')
      return
    }
    // A whole link that its successor does not know: whoever changed it gave it a new hash.
    this.#find('edited', seq - 1, seq - 1, `was written anew: record ${seq} follows another one`)
  }

  #compare(seq: number): void {
    for (; (this.#claims[this.#claimed]?.seq ?? Infinity) <= seq; this.#claimed++) {
      const claim = this.#claims[this.#claimed] as Claim
      // Of a record that is at fault itself, or missing, enough was said.
      if (claim.seq !== seq || this.#hash === undefined) continue
      if (!equalBytes(claim.hash, this.#hash)) {
        const says = `was written anew with all behind it: ${claim.by} knows another record ${seq}`
        this.#find('rewritten', this.#sure + 1, seq, says)
      }
      this.#sure = seq
    }
  }

  #find(fault: Fault, seq: number, to: number, says: string): void {
    this.#found += 1
    if (this.#findings.length < LISTED) this.#findings.push({ fault, seq, to, says })
  }
}
