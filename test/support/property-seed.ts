/**
 * Fixes the seed of property tests under `npm test`, so that results are reproducible. `npm run
 * hunt` and test files that are run directly use random seeds.
 */

import fc from 'fast-check'

const hunting = process.env.PLASMA_HUNT === '1'
if (!hunting) fc.configureGlobal({ seed: 20_240_601 })
