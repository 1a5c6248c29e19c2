/** Runs the contract tests of the `Chainfire` interface with and without a worker thread. */

import { chainfireContract } from '../../contracts/chainfire.ts'
import { runInline } from '../../support/inline-cluster.ts'

chainfireContract('a node with one worker', () => runInline(1))
chainfireContract('a single-threaded node', () => runInline(0))
