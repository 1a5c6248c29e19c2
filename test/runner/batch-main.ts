/** The process in which quick test files share their modules. It runs the files in its arguments in order, each as a suite. */

import assert from 'node:assert/strict'
import { describe } from 'node:test'
import { pathToFileURL } from 'node:url'

/** Returns the globals that tests often replace. */
const readGlobals = () => ({
  'Date.now': Date.now,
  'performance.now': performance.now,
  'Math.random': Math.random,
  setTimeout,
  setInterval,
  fetch,
  'the working directory': process.cwd(),
})

// Some tests wait for an unreferenced timer, which would not keep the process alive.
const keepAlive = setInterval(() => {}, 60_000)
for (const file of process.argv.slice(2)) {
  const before = readGlobals()
  await describe(file, () => import(pathToFileURL(file).href))
  // The files of a batch vary with the selection, so a mock that is left behind would fail other files only now and then.
  await describe(`after ${file}`, () => {
    const changed = Object.entries(readGlobals()).filter(
      ([name, value]) => value !== Object(before)[name],
    )
    const advice = 'note that node:test does not restore a method that one test has mocked twice'
    assert.ok(
      changed.length === 0,
      `${file} did not restore ${changed.map(([name]) => name).join(', ')}; ${advice}`,
    )
  })
}
clearInterval(keepAlive)
