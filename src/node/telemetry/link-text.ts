/** How `plasma status` and `plasma doctor` describe a link. */

import type { LinkPeer } from '../../net/link.ts'

export const describePath = ({ path = 'direct', relay }: LinkPeer): string =>
  relay === undefined ? path : `${path} through ${relay}`

/** Round trips are measured in whole milliseconds. */
export const formatRtt = (rttMs = 0): string => (rttMs < 1 ? '<1 ms' : `${rttMs} ms`)
