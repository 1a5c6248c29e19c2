/** Mutants of eventual namespaces and of mode changes. */

import { WITHOUT_SCAN_CHECK } from './flare.ts'
import { edit, mutant } from './mutant.ts'

export const EVENTUAL = [
  mutant(
    'drop-forgets-former-replica',
    'once a drop is acknowledged, a replica that was replaced while it was cut off does not serve',
    edit(
      'core/flaredb/placement/namespaces.ts',
      'stores: [...cluster.stores.keys()]',
      'stores: cluster.regions.inNamespace(namespace.id).flatMap(({ descriptor }) => descriptor.peers.map(({ store }) => store))',
    ),
  ),
  mutant(
    'quota-misses-moved-region',
    "the rows that a new replica has fetched count towards an eventual namespace's quota",
    edit('actors/flaredb/region/eventual/row-store.ts', 'this.onGrowth?.(stored[0], growth)', ''),
  ),
  mutant(
    'quota-misses-longer-values',
    "an overwrite with a longer value counts towards an eventual namespace's quota",
    edit('actors/flaredb/region/eventual/row-store.ts', 'bytes: bytes - oldBytes', 'bytes: 0'),
  ),
  mutant(
    'quota-counts-overwrites-for-ever',
    'an eventual namespace that only seems to be at its quota soon accepts puts again',
    edit('actors/flaredb/region/eventual/replica.ts', 'this.#antiEntropy.measureSoon()', ''),
  ),
  mutant(
    'quota-misses-other-replicas',
    "the rows that any replica has accepted count towards an eventual namespace's quota",
    edit(
      'actors/flaredb/region/heartbeat.ts',
      'return isEventual && isLeader',
      'return false && isLeader',
    ),
  ),
  mutant(
    'future-timestamp-accepted',
    'rows with timestamps beyond the clock skew bound are rejected',
    edit(
      'actors/flaredb/region/eventual/row-store.ts',
      '!isTooFarAhead(row.timestamp.ms, context.wallMs)',
      '!isTooFarAhead(row.timestamp.ms, context.wallMs + 60_000)',
    ),
  ),
  mutant(
    'tombstone-resurrected',
    'a tombstone is collected only after every replica has it',
    edit(
      'core/flaredb/eventual/rows.ts',
      'Math.min(nowMs - retentionMs, ...repairTimesMs)',
      'nowMs - (retentionMs + repairTimesMs.length > 0 ? 1000 : 0)',
    ),
  ),
  mutant(
    'rows-dropped-before-hand-over',
    'a replica hands over its rows before it is removed',
    edit(
      'actors/flaredb/region/eventual/replica.ts',
      'ranges: [this.#replica.descriptor], deleteRows: false',
      'ranges: [], deleteRows: false',
    ),
  ),
  mutant(
    'timestamp-bound-not-persisted',
    'timestamps keep increasing across restarts',
    edit(
      'core/flaredb/eventual/hybrid-clock.ts',
      'if (this.#ms < this.#boundMs) return undefined',
      'if (this.#ms >= 0) return undefined',
    ),
  ),
  mutant(
    'newer-row-overwritten',
    'the last writer wins',
    edit(
      'actors/flaredb/region/eventual/row-store.ts',
      'if (order > 0) this.#accept',
      'if (order > 0 || (order < 0 && cached !== undefined)) this.#accept',
    ),
  ),
  mutant(
    'row-merged-after-late-read',
    'a received row does not replace one that was written while the old row was being read',
    edit(
      'actors/flaredb/region/eventual/row-store.ts',
      'if (cached !== undefined && compareTimestamps(row.timestamp, cached) < 0) return',
      '',
    ),
  ),
]

export const MODE = [
  mutant(
    'first-change-waits-for-bootstrap',
    'the first change of a mode does not wait for a store that has been down since the namespace was created',
    edit(
      'actors/flaredb/placement-driver/mode-changes.ts',
      'if (bootstrap && !bootstrap.initialMode) return',
      'if (bootstrap) return',
    ),
  ),
  mutant(
    'late-peer-begins-in-new-mode',
    "a peer that is bootstrapped after a change of mode replays the region's log in the old mode",
    edit(
      'actors/flaredb/placement-driver/namespaces.ts',
      'cluster.bootstraps.get(region)?.initialMode ?? ',
      '',
    ),
  ),
  mutant(
    'conversion-ahead-of-clocks',
    "a change to eventual mode does not start the replicas' clocks at timestamps that a restore has moved ahead",
    edit(
      'actors/flaredb/placement-driver/mode-changes.ts',
      'aheadMs <= MAX_CLOCK_SKEW_MS / 4',
      'aheadMs <= MAX_CLOCK_SKEW_MS * 1000',
    ),
  ),
  mutant(
    'change-waits-for-other-locks',
    'a change of mode does not wait for the transactions of other namespaces',
    edit(
      'actors/flaredb/placement-driver/mode-changes.ts',
      'primaryNamespace === this.#namespace',
      'primaryNamespace > 0',
    ),
  ),
  mutant(
    'one-transaction-resolved-per-second',
    'many abandoned transactions delay a change of mode no longer than one does',
    edit('actors/flaredb/region/lock-resolver.ts', 'this.#nextScanMs = context.nowMs\n', ''),
  ),
  mutant(
    'mode-waits-for-lost-store',
    'a change of mode does not wait for a store that a forced recovery has declared lost',
    edit(
      'actors/flaredb/placement-driver/mode-changes.ts',
      '(name) => !isGone(name)',
      '(name) => name !== ""',
    ),
  ),
  mutant(
    'scan-outlasts-mode',
    'a strong read fails if the change to eventual mode deletes its rows while it scans',
    edit('actors/flaredb/region/peer.ts', '    this.#reads.abortScans()\n', ''),
    WITHOUT_SCAN_CHECK,
  ),
  mutant(
    'seal-not-waited-for',
    'rows are converted only after every replica is sealed and has sent its rows',
    edit(
      'actors/flaredb/region/mode-change.ts',
      'if (excludedPeers.includes(peer) || this.#isReady(peer, eventual)) continue',
      'if (excludedPeers.includes(peer) || peer > 0 || this.#isReady(peer, eventual)) continue',
    ),
  ),
  mutant(
    'sealed-but-not-compared',
    'the leader has every row that a replica had when it was sealed',
    edit(
      'actors/flaredb/region/mode-change.ts',
      "return mode === 'strong' || eventual?.hasSealedRowsOf(peer, epoch) === true",
      "return mode === 'strong' || eventual !== undefined",
    ),
  ),
  mutant(
    'old-mode-not-wiped',
    'rows left from an earlier period in the new mode are deleted before conversion',
    edit(
      'actors/flaredb/region/mode-conversion.ts',
      'this.clean = (epoch === 1 && !sealed) || state.conversionTs !== undefined',
      'this.clean = epoch > 0 || (!sealed && state.conversionTs === undefined)',
    ),
  ),
  mutant(
    'sealed-takes-writes',
    'a sealed replica rejects writes',
    edit(
      'actors/flaredb/region/replica.ts',
      "return sealed && access === 'write' ? { reason: 'mode-changes' } : undefined",
      "return sealed && access === 'write' && requested === 'strong' ? { reason: 'mode-changes' } : undefined",
    ),
  ),
  mutant(
    'eventual-batch-limit-too-low',
    'an eventual namespace accepts a batch of the documented size',
    edit('core/flaredb/eventual/limits.ts', 'MAX_EVENTUAL_OPS = 10_240', 'MAX_EVENTUAL_OPS = 4096'),
  ),
  mutant(
    'blocked-drop-blames-leader',
    'every node tells why a drop waits, and does not claim that there is no leader',
    edit(
      'actors/flaredb/placement-driver/actor.ts',
      "'no-leader', lastText)",
      "'no-leader', NO_LEADER)",
    ),
  ),
]
