import { setFlagsFromString } from 'node:v8'

/**
 * Makes full garbage collections rarer, for all threads. Values pass through short-lived buffers, and by
 * default V8 collects the whole heap after each 64 MB of them, or once a small heap has grown by a tenth.
 * It now waits until the heap and the buffers together have doubled. `NODE_OPTIONS` rejects these flags.
 */
export function tuneHeap(): void {
  setFlagsFromString('--heap-growing-percent=100')
  // A later V8 may drop this one, and would then print an error.
  if (process.versions.v8.startsWith('13.')) {
    setFlagsFromString('--external-memory-accounted-in-global-limit')
  }
}
