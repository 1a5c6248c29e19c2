/**
 * How V8 trades memory for time in a node, how soon it compiles, and how long that lasts. Measured under 100×10 puts: young
 * generations of 16 MiB copy few of the requests under way; old ones that grow by 120 % take half of what they take by
 * V8's defaults.
 */

import { availableParallelism } from 'node:os'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/** With so few, threads that help a short collection are waited for longer than it takes without them. */
const FEW_CORES = 2

/** A short collection comes with so many MiB of byte strings. */
const YOUNG_STRINGS_MIB = 56

/** Before the first worker starts: its heap is laid out by what holds then. */
export function tuneV8(): void {
  // The main thread's is laid out already: the launcher sees to that one.
  setFlagsFromString('--max-semi-space-size=16')
  setFlagsFromString('--heap-growing-percent=120')
  // Otherwise every 70 MB of byte strings make V8 mark the whole heap, however small it is beside them.
  setFlagsFromString('--external-memory-accounted-in-global-limit')
  // By default with 128: by then the whole heap was due, though they were garbage.
  setFlagsFromString(`--scavenger-max-new-space-capacity-mb=${YOUNG_STRINGS_MIB / 4}`)
  leaveRoomForYoungStrings()
  // V8 makes objects old from the start where some of their kind have lived long. Those that die at once then keep their byte
  // strings until the whole heap is collected: a copy of every value.
  setFlagsFromString('--no-allocation-site-pretenuring')
  if (availableParallelism() <= FEW_CORES) setFlagsFromString('--no-parallel-scavenge')
  // By default a function runs 3000 times before its best code is made, and what that calls begins again: with one
  // client, who has each function called once a put, a node took 15 000 puts to be as fast as it gets.
  setFlagsFromString('--invocation-count-for-turbofan=700')
  // In a quiet moment there is no request, and a collection then forgets what one looks like, and all code made for that:
  // the next thousands would be slow again.
  setFlagsFromString('--retain-maps-for-n-gc=1000000')
  setFlagsFromString('--no-memory-reducer-favors-memory')
}

const ballast: { bytes?: ArrayBuffer } = {}

/**
 * V8 counts young byte strings as growth of the whole heap, so a small heap is marked for what the next short collection
 * frees anyway. It may grow in proportion to what lives, and no flag adds to that once V8 runs; a ballast does. Nobody
 * touches it, so it takes no memory.
 */
function leaveRoomForYoungStrings(): void {
  ballast.bytes ??= new ArrayBuffer(YOUNG_STRINGS_MIB * 1024 * 1024)
}

/**
 * Gives back what starting took: loading modules blows the young generation of a thread up to its limit,
 * and most threads never need that again. Twenty megabytes a thread, for as many milliseconds.
 */
export function releaseStartMemory(): void {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as (how: object) => void
  collect({ type: 'major', execution: 'sync', flavor: 'last-resort' })
}
