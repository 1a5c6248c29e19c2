/** Mailbox lanes and bounds. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MessageEnvelope } from '../../src/runtime/codec.ts'
import { estimateSize, Mailbox } from '../../src/runtime/mailbox.ts'
import { refOf } from './support/actors.ts'

const LIMITS = {
  system: { messages: 2, bytes: 10_000 },
  consensus: { messages: 2, bytes: 10_000 },
  normal: { messages: 3, bytes: 1000 },
}

/** A message named `kind` whose estimated size is `bytes`. */
function envelope(kind: string, bytes = 100): MessageEnvelope {
  const padding = 'x'.repeat(bytes - estimateSize({ kind, padding: '' }))
  const message = { kind, padding }
  return { type: 'message', to: refOf('to'), from: refOf('from'), message }
}

function takeAll(mailbox: Mailbox): string[] {
  const kinds: string[] = []
  for (let input = mailbox.take(); input; input = mailbox.take()) {
    kinds.push(input.type === 'message' ? input.envelope.message.kind : input.type)
  }
  return kinds
}

test('lanes are served by priority, each in order', () => {
  const mailbox = new Mailbox(LIMITS)
  mailbox.offer('normal', envelope('n1'))
  mailbox.offer('consensus', envelope('c1'))
  mailbox.offer('normal', envelope('n2'))
  mailbox.offer('system', envelope('s1'))
  mailbox.offer('consensus', envelope('c2'))
  assert.deepEqual(takeAll(mailbox), ['s1', 'c1', 'c2', 'n1', 'n2'])
})

test('a busy system lane starves neither of the others', () => {
  const mailbox = new Mailbox(LIMITS)
  for (let i = 0; i < 40; i++) mailbox.push('system', { type: 'continuation', run() {} })
  for (const kind of ['c1', 'c2']) mailbox.offer('consensus', envelope(kind))
  for (const kind of ['n1', 'n2']) mailbox.offer('normal', envelope(kind))
  const kinds = takeAll(mailbox)
  assert.deepEqual(
    ['c1', 'c2', 'n1', 'n2'].map((kind) => kinds.indexOf(kind)),
    [3, 7, 15, 31],
  )
})

test('the first input of a generation precedes a lane whose turn it is', () => {
  const mailbox = new Mailbox(LIMITS)
  mailbox.offer('consensus', envelope('queued'))
  for (let i = 0; i < 3; i++) {
    mailbox.offer('system', envelope('s'))
    mailbox.take()
  }
  mailbox.pushFront(() => {})
  assert.deepEqual(takeAll(mailbox), ['continuation', 'queued'])
})

test('a lane at its message limit rejects, and the other lanes still accept', () => {
  const mailbox = new Mailbox(LIMITS)
  const accepted = ['1', '2', '3'].map((kind) => mailbox.offer('consensus', envelope(kind)))
  assert.deepEqual(accepted, [true, true, false])
  assert.ok(mailbox.offer('normal', envelope('4')))
  mailbox.take()
  assert.ok(mailbox.offer('consensus', envelope('5')))
  assert.deepEqual(takeAll(mailbox), ['2', '5', '4'])
})

test('a lane at its byte limit rejects, but an empty lane accepts any size', () => {
  const mailbox = new Mailbox(LIMITS)
  assert.ok(mailbox.offer('normal', envelope('huge', 5000)))
  assert.equal(mailbox.offer('normal', envelope('small')), false)
  mailbox.take()
  const accepted = [600, 401, 400].map((bytes) => mailbox.offer('normal', envelope('m', bytes)))
  assert.deepEqual(accepted, [true, false, true])
})

test('continuations enter a full lane and do not count against its limits', () => {
  const mailbox = new Mailbox(LIMITS)
  mailbox.offer('system', envelope('1'))
  mailbox.offer('system', envelope('2'))
  for (let i = 0; i < 100; i++) mailbox.push('system', { type: 'continuation', run() {} })
  assert.equal(mailbox.size, 102)
  mailbox.take()
  assert.ok(mailbox.offer('system', envelope('3')))
})

test('the first input of a generation precedes the queued messages', () => {
  const mailbox = new Mailbox(LIMITS)
  mailbox.offer('system', envelope('queued'))
  mailbox.pushFront(() => {})
  assert.deepEqual(takeAll(mailbox), ['continuation', 'queued'])
})

test('removing messages frees their capacity', () => {
  const mailbox = new Mailbox(LIMITS)
  for (const kind of ['1', '2', '3']) mailbox.offer('normal', envelope(kind, 300))
  assert.equal(mailbox.remove(() => true).length, 3)
  assert.equal(mailbox.size, 0)
  assert.ok(mailbox.offer('normal', envelope('4', 450)))
  assert.ok(mailbox.offer('normal', envelope('5', 450)))
})

test('the size estimate is close to the size of the contents', () => {
  assert.ok(estimateSize({ kind: '' }) > 0)
  const blob = { kind: 'blob', bytes: new Uint8Array(1000) }
  assert.ok(estimateSize(blob) >= 1000 && estimateSize(blob) < 1200)
  assert.ok(estimateSize({ entries: [blob, blob] }) >= 2000)
  const size = estimateSize(Array.from({ length: 64 }, (_, i) => (i % 2 === 0 ? 'key' : blob)))
  assert.ok(size > 25_000 && size < 45_000, `${size}`)
})
