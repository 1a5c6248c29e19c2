/** The chain: whole as it was written, and what was done to it named by the record it was done to. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import type { Bytes } from '../../../../src/base/bytes.ts'
import { sha256 } from '../../../../src/base/crypto.ts'
import {
  beginningOf,
  type Head,
  headOf,
  nextLink,
  readLink,
} from '../../../../src/core/iam/audit/chain.ts'
import {
  type ChainVerdict,
  ChainVerifier,
  type Claim,
} from '../../../../src/core/iam/audit/verify.ts'

const BEGIN = beginningOf('n1', sha256)

/** Links 1 to `length`; from `from` on with another content. */
function chainOf(length: number, from = Infinity): Bytes[] {
  const links: Bytes[] = []
  let head: Head = BEGIN
  for (let seq = 1; seq <= length; seq++) {
    const body = new TextEncoder().encode(`record ${seq}${seq >= from ? ' changed' : ''}`)
    const link = nextLink(head, body, sha256)
    links.push(link)
    head = headOf(link)
  }
  return links
}

type Stored = readonly (readonly [seq: number, link: Bytes | undefined])[]
const placed = (links: readonly Bytes[]): [number, Bytes][] => links.map((link, i) => [i + 1, link])

function verify(stored: Stored, claims: readonly Claim[] = [], begin = BEGIN): ChainVerdict {
  const verifier = new ChainVerifier(begin, claims, sha256)
  for (const [seq, link] of stored) verifier.take(seq, link)
  return verifier.close()
}

const claimOf = (link: Bytes): Claim => ({ ...headOf(link), by: 'a checkpoint' })
const named = ({ findings }: ChainVerdict): string[] =>
  findings.map(({ fault, seq, to }) => `${fault} ${seq}${to === seq ? '' : `-${to}`}`)

describe('security 28: a chain of audit records', () => {
  it('is whole as it was written, and its claims hold', () => {
    const links = chainOf(20)
    const verdict = verify(placed(links), [claimOf(links[9]!), claimOf(links[19]!)])
    assert.deepEqual(verdict, { findings: [], found: 0, first: 1, last: 20, records: 20 })
  })

  it('names the record of every byte that was changed', () => {
    const links = chainOf(5)
    const length = links[2]!.length
    for (let at = 0; at < length; at++) {
      const changed = links[2]!.slice()
      changed[at]! ^= 1
      const stored = placed(links)
      stored[2] = [3, changed]
      assert.deepEqual(named(verify(stored)), ['edited 3'], `byte ${at}`)
    }
  })

  it('names one that was changed and given its right hash', () => {
    const links = chainOf(9)
    const forged = nextLink(headOf(links[3]!), new TextEncoder().encode('never happened'), sha256)
    const stored = placed(links)
    stored[4] = [5, forged]
    assert.deepEqual(named(verify(stored)), ['edited 5'])
  })

  it('names those that are gone, and what stands in the place of another', () => {
    const stored = placed(chainOf(12))
    const gone = stored.filter(([seq]) => seq !== 4 && seq !== 8 && seq !== 9)
    assert.deepEqual(named(verify(gone)), ['missing 4', 'missing 8-9'])
    const swapped = stored.map(([seq, link]): [number, Bytes] => [
      seq,
      seq === 3 ? stored[6]![1] : seq === 7 ? stored[2]![1] : link,
    ])
    assert.deepEqual(named(verify(swapped)), ['misplaced 3', 'misplaced 7'])
  })

  it('names the first that a cut off end lacks, by what others know of it', () => {
    const links = chainOf(12)
    const cut = placed(links.slice(0, 7))
    assert.deepEqual(named(verify(cut)), [])
    assert.deepEqual(named(verify(cut, [claimOf(links[11]!)])), ['missing 8-12'])
    assert.deepEqual(named(verify([], [claimOf(links[11]!)])), ['missing 1-12'])
  })

  it('sees that all was written anew from some record on, between the claims around it', () => {
    const links = chainOf(30)
    const claims = [10, 20, 30].map((seq) => claimOf(links[seq - 1]!))
    const verdict = verify(placed(chainOf(30, 14)), claims)
    assert.deepEqual(named(verdict), ['rewritten 11-20', 'rewritten 21-30'])
  })

  it('goes on behind what was removed for its age', () => {
    const links = chainOf(10)
    const kept = placed(links).slice(6)
    const verdict = verify(kept, [claimOf(links[2]!), claimOf(links[9]!)], headOf(links[5]!))
    assert.deepEqual(named(verdict), [])
    assert.equal(verdict.first, 7)
    assert.deepEqual(named(verify(kept)), ['missing 1-6'])
  })

  it('another chain is no continuation', () => {
    const links = chainOf(3)
    assert.deepEqual(named(verify(placed(links), [], beginningOf('n2', sha256))), ['edited 1'])
  })

  it('takes any bytes for a link without falling over them', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 120 }), (bytes) => {
        assert.equal(readLink(bytes, sha256), undefined)
      }),
    )
  })

  it('names the first damage done to a chain, whatever it was', () => {
    const links = chainOf(16)
    const claims = [claimOf(links[15]!)]
    fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 16 }),
        fc.constantFrom('edit', 'drop', 'swap', 'truncate'),
        fc.nat(),
        (seq, deed, chance) => {
          let stored = placed(links)
          const at = seq - 1
          if (deed === 'edit') {
            const changed = links[at]!.slice()
            changed[chance % changed.length]! ^= 1 + (chance % 255)
            stored[at] = [seq, changed]
          } else if (deed === 'drop') stored.splice(at, 1)
          else if (deed === 'truncate') stored = stored.slice(0, at)
          else {
            const other = (at + 1 + (chance % 15)) % 16
            stored[at] = [seq, links[other]!]
            stored[other] = [other + 1, links[at]!]
            assert.equal(verify(stored, claims).findings[0]?.seq, Math.min(seq, other + 1))
            return
          }
          assert.equal(verify(stored, claims).findings[0]?.seq, seq)
        },
      ),
    )
  })
})
