/** A workflow whose only step runs in Python. */

import { declareEffect, z } from 'plasma-cluster/actors'
import { defineWorkflow } from 'plasma-cluster/workflows'

const commonWords = declareEffect({
  name: 'common-words',
  queue: 'python',
  input: z.string(),
  output: z.array(z.tuple([z.string(), z.int()])),
})

export const essay = defineWorkflow({
  kind: 'essay',
  input: z.string(),
  effects: [commonWords],
  *run(text, flow) {
    return yield* flow.run('count', commonWords, text)
  },
})
