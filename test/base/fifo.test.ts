/** Compares `Fifo` with an array used as a queue. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { Fifo } from '../../src/base/fifo.ts'

test('a Fifo behaves like an array used as a queue', () => {
  fc.assert(
    fc.property(
      fc.array(fc.option(fc.nat(), { nil: undefined }), { maxLength: 4000, size: 'max' }),
      (steps) => {
        const fifo = new Fifo<number>()
        const model: number[] = []
        for (const step of steps) {
          if (step === undefined) assert.equal(fifo.shift(), model.shift())
          else if (step % 7 === 0) {
            fifo.unshift(step)
            model.unshift(step)
          } else {
            fifo.push(step)
            model.push(step)
          }
          assert.equal(fifo.size, model.length)
          assert.equal(fifo.peek(), model[0])
        }
        assert.deepEqual(
          fifo.remove((step) => step % 2 === 0),
          model.filter((step) => step % 2 !== 0),
        )
        assert.equal(fifo.size, model.filter((step) => step % 2 === 0).length)
      },
    ),
    { numRuns: 20 },
  )
})
