/** A process of the test runner. It runs the files in its arguments one after the other, each as a suite. */

import { describe } from 'node:test'
import { pathToFileURL } from 'node:url'

// Some tests wait for an unreferenced timer, which would not keep the process alive.
const keepAlive = setInterval(() => {}, 60_000)
for (const file of process.argv.slice(2)) {
  await describe(file, () => import(pathToFileURL(file).href))
}
clearInterval(keepAlive)
