/** Mutants of end users, connections and streams. */

import { edit, mutant } from './mutant.ts'

export const REALTIME = [
  mutant(
    'realtime-grant-outlasts-commit',
    'a watch does not show the commit that removes its user',
    edit(
      'actors/durable/audience/audience.ts',
      '!isNew && this.#changes.holds(member.grant)',
      '!isNew',
    ),
  ),
  mutant(
    'realtime-batch-checked-once',
    'a user gets nothing that was said while it was shut out, however briefly',
    edit('actors/durable/audience/audience.ts', 'if (!this.#needsCheck) return', 'return'),
  ),
  mutant(
    'realtime-events-unguarded',
    'a removed user gets no further event',
    edit(
      'actors/durable/audience/audience.ts',
      "member.request.type === 'watch' || this.#keptGrant(member, round) === undefined",
      "member.request.type === 'watch' || (member.request.type === 'subscribe' ? round.joined.has(member) : this.#keptGrant(member, round) === undefined)",
    ),
  ),
  mutant(
    'realtime-connect-repeated',
    'a new leader does not run onConnect again',
    edit('core/durable/apply.ts', 'readConnection(tx.record, tx.rows, id) !== undefined', 'false'),
  ),
  mutant(
    'realtime-lease-never-ends',
    'the connections of a dead node end',
    edit('actors/durable/audience/leases.ts', '++lease.silentTicks <=', 'lease.silentTicks <='),
  ),
  mutant(
    'realtime-connection-not-swept',
    'a new host ends the connections that nobody declares',
    edit('actors/durable/audience/leases.ts', 'audiences.disconnect(row, id)', ''),
  ),
  mutant(
    'realtime-chunks-repeated',
    'a client that reconnects yields no chunk twice',
    edit('client/actors/stream-updates.ts', 'chunks.slice(end - from)', 'chunks'),
  ),
]
