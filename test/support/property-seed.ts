/**
 * Fixes the seed of property tests under `npm test`, so that a failure is caused by a change and
 * not by chance. `npm run hunt`, and a test file run by itself, use random seeds.
 */

import fc from 'fast-check'

const hunting = process.env.PLASMA_HUNT === '1'
if (!hunting) fc.configureGlobal({ seed: 20_240_601 })
