/** `npm run formats`: records the formats, unless one has changed under an unchanged version. */

import { parseArgs } from 'node:util'
import { readDump, refusal, writeDump } from './compare.ts'
import { generate } from './generate.ts'

const { values } = parseArgs({ options: { 'names-only': { type: 'boolean', default: false } } })
const { dump, missing } = await generate()
const problems = missing.map((what) => `no entry in test/formats/samples reaches ${what}`)
for (const [name, file] of Object.entries(dump)) {
  const recorded = readDump(name)
  const problem = recorded && refusal(recorded, file, values['names-only'])
  if (problem !== undefined) problems.push(`${name}.yaml: ${problem}`)
}
if (problems.length > 0) {
  console.error(`${problems.join('\n')}\nNothing was recorded. See test/formats/README.md.`)
  process.exitCode = 1
} else {
  for (const [name, file] of Object.entries(dump)) writeDump(name, file)
}
