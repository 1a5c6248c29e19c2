/** What a line may say to its door, and which call of the watch machine that is. */

import type { WatchSet } from '../../../core/watch/set.ts'
import type { WatchEffect } from '../../../core/watch/types.ts'
import type { WatchClose, WatchStreamMessage } from '../../../wire/messages/watch.ts'

const LINE_KINDS = new Set([
  'watch.open',
  'watch.create',
  'watch.cancel',
  'watch.progress',
  'watch.consumed',
  'watch.close',
])

export const isLineKind = (kind: string): boolean => LINE_KINDS.has(kind)

export function tellSet(
  set: WatchSet,
  stream: number,
  said: Exclude<WatchStreamMessage, WatchClose>,
): readonly WatchEffect[] {
  switch (said.kind) {
    case 'watch.create':
      return set.create(stream, said.request)
    case 'watch.cancel':
      return set.cancel(stream, said.watchId)
    case 'watch.progress':
      return set.progress(stream)
    case 'watch.consumed':
      return set.consumed(stream, said.responses)
  }
}
