/** Mutants of durable actors. */

import { edit, mutant } from './mutant.ts'

export const DURABLE = [
  mutant(
    'actor-call-repeated',
    'a retried call is applied once',
    edit('core/durable/sessions.ts', "return stored.result ?? 'expired'", "return 'new'"),
  ),
  mutant(
    'actor-session-forgotten',
    'the calls of an evicted session are not run again',
    edit('core/durable/sessions.ts', 'key.session <= evicted', 'false'),
  ),
  mutant(
    'actor-message-repeated',
    'a message is applied once',
    edit('core/durable/apply.ts', 'if (sequence <= applied) {', 'if (sequence < applied) {'),
  ),
  mutant(
    'actor-ack-covers-others',
    'an acknowledgement removes only the messages to its receiver',
    edit('core/durable/outbox.ts', 'to.key !== receiver.key || ', ''),
  ),
  mutant(
    'actor-timer-early',
    'a timer does not fire before it is due',
    edit(
      'core/durable/apply.ts',
      'dueMs <= environment.nowMs)',
      'dueMs <= environment.nowMs + 500)',
    ),
  ),
  mutant(
    'actor-index-not-rebuilt',
    'timers and messages survive a split',
    edit('actors/durable/wake-index.ts', 'writes.set(entry, EMPTY)', ''),
  ),
  mutant(
    'actor-invalid-state-kept',
    'a handler that leaves an invalid state changes nothing',
    edit('actors/durable/invoke.ts', 'state.check(actor.state, `', 'String(`'),
  ),
  mutant(
    'actor-newer-state-used',
    'old code does not run on a newer state',
    edit('actors/durable/invoke.ts', 'if (record.stateVersion > actor.version)', 'if (false)'),
  ),
  mutant(
    'actor-rejected-commit-cached',
    'the cache holds only committed records',
    edit('actors/durable/executor.ts', 'if (error !== undefined) this.#unload(used)', ''),
  ),
  mutant(
    'actor-rows-split',
    "an actor's rows stay in one region",
    edit('core/flaredb/region/actors-namespace.ts', '!key.includes(0) && ', ''),
  ),
]
