import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineDurableActor, defineEffect, resultHandler, z } from 'plasma-cluster/actors'
import { bundleActors } from '../../../src/cli/deploy/bundle.ts'
import { additionInKind, additionInSource } from '../../../src/node/deploy/additions.ts'
import { sourceOf } from '../../../src/node/deploy/bundles.ts'
import { actorFile } from '../../releases/services.ts'
import { note, order, trip } from '../../releases/workflows.ts'

test('finds the options that Plasma 0.2.0 rejects', () => {
  const [input, output, chunk] = [z.null(), z.null(), z.null()]
  const talk = defineEffect({ name: 'talk', input, output, chunk, run: async () => null })
  const base = { kind: 'a', state: z.object({}), handlers: {} }
  const streaming = defineDurableActor({
    ...base,
    handlers: { said: resultHandler(talk, () => {}) },
  })
  const converted = defineDurableActor({ ...base, results: {} })
  assert.deepEqual(
    [order, note, trip, streaming, converted].map((each) => additionInKind(each)),
    [
      undefined,
      'the option onConnect of note',
      'the workflow trip',
      'the option chunk of talk',
      'the option results of a',
    ],
  )
})

test('finds the imports that Plasma 0.2.0 lacks', async () => {
  const find = async (name: 'notes' | 'workflows') =>
    additionInSource(sourceOf((await bundleActors(actorFile(name))).bytes))
  assert.equal(await find('notes'), undefined)
  assert.equal(await find('workflows'), 'the import of bytes')
})

test('finds them in an import of the whole module', () => {
  const source = 'import * as p from "plasma-cluster/actors";\nvar a = p.z.int();'
  assert.equal(additionInSource(source), undefined)
  assert.equal(additionInSource(`${source}\nvar b = p.bytes();`), 'the import of bytes')
})
