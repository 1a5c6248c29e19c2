import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineDurableActor, defineEffect, resultHandler, z } from 'plasma-cluster/actors'
import { defineLimiter } from 'plasma-cluster/workflows'
import { Catalog } from '../../../src/api/durable/catalog.ts'
import { bundleActors } from '../../../src/cli/deploy/bundle.ts'
import { callableHandlers } from '../../../src/core/durable/iam.ts'
import { inferListedRole } from '../../../src/core/durable/inferred-role.ts'
import { manifestOf } from '../../../src/node/actors/manifest.ts'
import {
  additionInKind,
  additionInSource,
  latestAdditionInKind,
} from '../../../src/node/deploy/additions.ts'
import { sourceOf } from '../../../src/node/deploy/bundles.ts'
import { actorFile } from '../../releases/services.ts'
import { note, order, trip } from '../../releases/workflows.ts'

test('names the same additions as a node of Plasma 0.3.0', () => {
  const [input, output, chunk] = [z.null(), z.null(), z.null()]
  const talk = defineEffect({ name: 'talk', input, output, chunk, run: async () => null })
  const base = { kind: 'a', state: z.object({}), handlers: {} }
  const streaming = defineDurableActor({
    ...base,
    handlers: { said: resultHandler(talk, () => {}) },
  })
  const converted = defineDurableActor({ ...base, results: {} })
  assert.deepEqual(
    [order, note, { ...trip, isWorkflow: true }, streaming, converted].map((each) =>
      additionInKind(each),
    ),
    [
      undefined,
      'the option onConnect of note',
      'the workflow trip',
      'the option chunk of talk',
      'the option results of a',
    ],
  )
})

test('finds what Plasma 0.3.0 rejects', () => {
  const limiter = defineLimiter({ kind: 'gate', concurrency: 1 })
  const waiting = defineDurableActor({
    kind: 'a',
    state: z.object({}),
    handlers: {},
    onWithdraw() {},
  })
  assert.deepEqual([order, note, trip, limiter, waiting].map(latestAdditionInKind), [
    undefined,
    undefined,
    'the workflow trip, which is built with a later release',
    'the limiter gate, which is built with a later release',
    'the option onWithdraw of a',
  ])
})

test('the catalog infers the roles that a manifest of Plasma 0.3.0 lacks', () => {
  const kinds = [order, trip, defineLimiter({ kind: 'limiter', concurrency: 1 })]
  const catalog = new Catalog(kinds.map((each) => ({ ...manifestOf(each), role: undefined })))
  assert.deepEqual(
    kinds.map(({ kind }) => catalog.get(kind)?.role),
    [undefined, 'workflow', 'limiter'],
  )
})

test('finds the workflows among the kinds that a node of Plasma 0.3.0 lists', () => {
  const roles = [order, trip].map((each) => inferListedRole(callableHandlers(each)))
  assert.deepEqual(roles, ['', 'workflow'])
})

test('names the same imports as a node of Plasma 0.3.0', async () => {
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
