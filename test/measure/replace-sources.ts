/** Preloaded by a test that runs with a mutant. The variable names a JSON file of texts by path. */

import { readFileSync } from 'node:fs'
import { replaceSources } from '../../sim/mutants/sources.ts'

const file = process.env.PLASMA_TEST_SOURCES
if (file !== undefined) replaceSources(JSON.parse(readFileSync(file, 'utf8')))
