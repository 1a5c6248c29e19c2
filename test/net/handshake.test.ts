/** Handshake proofs are bound to one connection and role: docs/internals/links.md. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { copyBytes } from '../../src/base/bytes.ts'
import {
  type ChannelBinding,
  decodeIntroduction,
  encodeIntroduction,
  findProvedSecret,
  type Hello,
  type Introduction,
  proveSecret,
} from '../../src/net/swarm/handshake.ts'

const SECRETS = ['current', 'next']
/** The channel binding of the connection under test, from the initiator's side. */
const binding: ChannelBinding = { handshakeHash: new Uint8Array(64).fill(1), byInitiator: true }
const reflected: ChannelBinding = { ...binding, byInitiator: false }
const otherConnection: ChannelBinding = { ...binding, handshakeHash: new Uint8Array(64).fill(2) }

const helloWith = (...proofs: readonly Uint8Array[]): Hello => ({
  protocol: 'plasma link',
  minVersion: 1,
  maxVersion: 1,
  purpose: 'raft',
  proofs,
})

const introduction: Introduction = {
  cluster: 'test',
  name: 'n1',
  publicKey: 'a'.repeat(64),
  incarnation: 'b'.repeat(32),
  bootId: 'c'.repeat(32),
  shards: 2,
  userThreads: 0,
  clientUrl: 'http://127.0.0.1:2379',
  greeting: new Uint8Array(),
  host: '127.0.0.1',
  port: 1,
  bulkKey: 'd'.repeat(64),
  keyProof: new Uint8Array(64),
  peers: [],
  ticket: '',
}

describe('proof of a secret', () => {
  it('is valid for any configured secret', () => {
    const hello = helloWith(proveSecret('next', 'raft', binding))
    assert.equal(findProvedSecret(SECRETS, hello, binding), 'next')
  })

  for (const [description, hello] of [
    ['another secret', helloWith(proveSecret('other', 'raft', binding))],
    ['another connection', helloWith(proveSecret('next', 'raft', otherConnection))],
    ['the other role', helloWith(proveSecret('next', 'raft', reflected))],
    ['another purpose', helloWith(proveSecret('next', 'bulk', binding))],
    ['nothing', helloWith()],
  ] as const) {
    it(`is invalid if made for ${description}`, () => {
      assert.equal(findProvedSecret(SECRETS, hello, binding), undefined)
    })
  }
})

describe('proof of an introduction', () => {
  it('is valid for any configured secret', () => {
    const bytes = encodeIntroduction(introduction, 'next', binding)
    assert.deepEqual(decodeIntroduction(bytes, SECRETS, binding), introduction)
  })

  it('covers every field', () => {
    const bytes = encodeIntroduction(introduction, 'next', binding)
    for (let offset = 0; offset < bytes.length; offset++) {
      const edited = copyBytes(bytes)
      edited[offset] = (edited[offset] as number) ^ 1
      let read: Introduction | undefined
      try {
        read = decodeIntroduction(edited, SECRETS, binding)
      } catch {
        continue
      }
      assert.equal(read, undefined, `a change to byte ${offset} was not detected`)
    }
  })

  it('is invalid when replayed on another connection or reflected', () => {
    const bytes = encodeIntroduction(introduction, 'next', binding)
    assert.equal(decodeIntroduction(bytes, SECRETS, otherConnection), undefined)
    assert.equal(decodeIntroduction(bytes, SECRETS, reflected), undefined)
  })
})
