/** Checks the types of the TypeScript files that the pages show. */

// @covers README.md docs src/{actors,workflows,worker,client}/index.ts sim/index.ts

import assert from 'node:assert/strict'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { runProgram } from '../support/child.ts'
import { ROOT, readPages } from './examples.ts'
import { createProject, writeExample } from './project.ts'

test('the files of every page compile', async (t) => {
  const project = createProject()
  t.after(() => rmSync(project, { recursive: true }))
  for (const { path, examples } of readPages('{README,docs/**/*}.md')) {
    for (const example of examples) {
      if (example.type === 'file') writeExample(join(project, path), example)
    }
  }
  const compilerOptions = { noUnusedLocals: false, noUnusedParameters: false }
  const config = {
    extends: join(ROOT, 'tsconfig.json'),
    compilerOptions,
    include: ['**/*.ts', join(ROOT, 'src/**/*.d.ts')],
  }
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify(config))
  const tsc = join(ROOT, 'node_modules/.bin/tsc')
  const { code, stdout } = await runProgram(tsc, [], { cwd: project, timeoutMs: 240_000 })
  assert.equal(code, 0, stdout)
})
