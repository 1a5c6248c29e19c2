/** Mutants of durable actors. */

import { edit, mutant, withoutAssertions } from './mutant.ts'

export const DURABLE = [
  mutant(
    'actor-call-repeated',
    'a retried call is applied once',
    edit('core/durable/sessions.ts', "return stored.result ?? 'expired'", "return 'new'"),
    withoutAssertions('core/durable/sessions.ts'),
  ),
  mutant(
    'actor-session-forgotten',
    'the calls of an evicted session are not run again',
    edit('core/durable/sessions.ts', 'key.session <= evicted', 'false'),
  ),
  mutant(
    'actor-session-row-ignored',
    'a call is applied once after its session has left the record',
    edit('core/durable/session-rows.ts', 'id > sessionRows.highest', 'id >= sessionRows.highest'),
  ),
  mutant(
    'actor-message-repeated',
    'a message is applied once',
    edit('core/durable/apply.ts', 'sequence <= applied) {', 'sequence < applied) {'),
  ),
  mutant(
    'actor-ack-covers-others',
    'an acknowledgement removes only the messages to its receiver',
    edit('core/durable/outbox.ts', 'to.key !== receiver.key || ', ''),
  ),
  mutant(
    'actor-timer-early',
    'a timer does not fire before it is due',
    edit('core/durable/apply.ts', 'dueMs <= actor.host.nowMs)', 'dueMs <= actor.host.nowMs + 500)'),
  ),
  mutant(
    'actor-index-not-rebuilt',
    'timers and messages survive a split',
    edit('actors/durable/host/wake-index.ts', 'writes.set(entry, EMPTY)', ''),
  ),
  mutant(
    'actor-invalid-state-kept',
    'a handler that leaves an invalid state changes nothing',
    edit('actors/durable/code/invoke.ts', 'state.check(schema, `', 'String(`'),
  ),
  mutant(
    'actor-newer-state-used',
    'old code does not run on a newer state',
    edit('actors/durable/code/invoke.ts', 'record.stateVersion > actor.version &&', 'false &&'),
  ),
  mutant(
    'actor-rejected-commit-cached',
    'the cache holds only committed records',
    edit('actors/durable/host/executor.ts', 'if (error !== undefined) this.#unload(used)', ''),
  ),
  mutant(
    'actor-backup-during-lease',
    'a backup has every call that returned before one of its calls began',
    edit(
      'api/flaredb/router/backup-reader.ts',
      'usesLeases && leaseMs > 0',
      'usesLeases && leaseMs < 0',
    ),
  ),
  mutant(
    'timestamp-lease-never-ends',
    'a region uses a block of timestamps only until its lease ends',
    edit(
      'actors/flaredb/region/timestamp-lease.ts',
      'elapsedMs >= leaseMs * USABLE_FRACTION || ',
      '',
    ),
  ),
  mutant(
    'actor-receipt-leased',
    'a message is not received at a lower timestamp than it was sent',
    edit('actors/durable/host/region-link.ts', 'this.#region.follow(request.clock)', ''),
  ),
  mutant(
    'actor-acknowledgement-leased',
    'a message does not leave its outbox at a lower timestamp than it was received',
    edit('actors/durable/host/region-link.ts', 'this.#region.follow(result.value.clock)', ''),
  ),
  mutant(
    'actor-rows-split',
    "an actor's rows stay in one region",
    edit('core/durable/namespace.ts', '!key.includes(0) && ', ''),
  ),
  mutant(
    'actor-query-not-confirmed',
    'a host that is out of date answers no query',
    edit(
      'actors/durable/host/executor.ts',
      'if (queries.length === 0) {',
      'if (queries.length >= 0) {',
    ),
  ),
  mutant(
    'actor-query-uncommitted',
    'a query sees no change whose commit fails',
    edit(
      'actors/durable/host/executor.ts',
      'queued.item.isQuery && batch.changed.has(actor)',
      'false',
    ),
  ),
  mutant(
    'actor-failed-rows-kept',
    'a handler that fails changes no rows',
    edit(
      'core/durable/run.ts',
      'const { host, record: before } = tx',
      'const { host, record: before } = tx\n  savepoint = { ...savepoint, rowChanges: Infinity }',
    ),
  ),
  mutant(
    'actor-miss-is-absence',
    'a row that is not in memory is loaded',
    edit(
      'core/durable/row-cache.ts',
      'this.#miss().rows.add(key)',
      "key.includes('\\0r') || this.#miss().rows.add(key)",
    ),
  ),
  mutant(
    'actor-sweep-deletes-live-rows',
    'a sweep deletes only the rows of dropped collections',
    edit('core/durable/collections.ts', 'live?.from ?? ', 'live?.to ?? '),
  ),
  mutant(
    'actor-dropped-rows-remain',
    'all rows of dropped collections are deleted',
    edit('core/durable/collections.ts', 'count > 0 &&', 'count > 1 &&'),
  ),
  mutant(
    'actor-commit-not-fenced',
    'a host that was replaced commits nothing',
    edit(
      'actors/durable/host/region-client.ts',
      'row === fence.row ? fence.version : undefined',
      'undefined',
    ),
  ),
  mutant(
    'actor-host-not-reopened',
    'a region opens its host again after the thread has restarted',
    edit('actors/durable/host/actor.ts', 'shard <= workers; shard++', 'shard < 0; shard++'),
  ),
  mutant(
    'actor-effect-before-commit',
    'an effect starts only after its commit',
    edit(
      'actors/durable/effects/reservations.ts',
      'tx.afterCommit(\n      () => effects.start(attempt),\n      () => effects.release(attempt.effect),\n    )',
      'effects.start(attempt)',
    ),
  ),
  mutant(
    'actor-effect-key-changes',
    'all attempts of an effect have the same idempotency key',
    edit(
      'attempts/effects.ts',
      'idempotencyKeyOf(actor, task)',
      'idempotencyKeyOf(actor, { id: task.id + task.attempts })',
    ),
  ),
  mutant(
    'actor-effect-over-limit',
    'a thread keeps to the concurrency of an effect',
    edit(
      'actors/durable/effects/effect-runner.ts',
      ': pool.dispatched) >= effect.concurrency',
      ': pool.dispatched) > effect.concurrency',
    ),
  ),
  mutant(
    'actor-cancel-denies-attempt',
    'a cancelled effect that has started is undetermined',
    edit('actors/durable/code/handler-context.ts', 'task.attempts > 0', 'task.attempts > 9'),
  ),
  mutant(
    'actor-exception-not-replied',
    'a request whose handler throws gets a reply',
    edit(
      'core/durable/run.ts',
      "if (source === 'request' && outcome.type !== 'deferred') sends",
      "if (source === 'request' && outcome.type === 'returned') sends",
    ),
  ),
  mutant(
    'actor-request-timeout-early',
    'a request does not time out early',
    edit(
      'actors/durable/code/handler-context.ts',
      "this.#after(timeoutMs, 'timeoutMs')",
      "this.#after(0, 'timeoutMs')",
    ),
  ),
  mutant(
    'actor-dead-letter-dropped',
    'a message that keeps failing becomes a dead letter',
    edit('core/durable/run-tasks.ts', 'addDeadLetter(tx, failed)', ''),
  ),
  mutant(
    'actor-timer-not-retried',
    'a timer that throws is retried',
    edit(
      'core/durable/apply.ts',
      'tx.update({ timers: [...others, { ...timer, attempts, dueMs: tx.nowMs + delayMs }] })',
      '',
    ),
  ),
  mutant(
    'actor-replay-discards',
    'a dead letter that is replayed runs again',
    edit('core/durable/apply-call.ts', 'if (handler === DISCARD)', 'if (true)'),
  ),
  mutant(
    'actor-event-notice-lost',
    'a subscriber that waits gets the next event',
    edit(
      'actors/durable/subscriptions/actor-subscribers.ts',
      'this.#pushEvents(round, round.lastEvent)',
      'void 0',
    ),
  ),
  mutant(
    'actor-event-deleted-early',
    'a subscriber falls behind only beyond the retention',
    edit(
      'core/durable/events.ts',
      '++lastEvent - host.limits.keptEvents',
      '++lastEvent - host.limits.keptEvents + 1',
    ),
  ),
  mutant(
    'actor-event-repeated',
    'a subscriber resumes after its last event',
    edit('client/actors/client.ts', 'request = { ...request, after: last, isResumed: true }', ''),
  ),
  mutant(
    'actor-key-forgotten',
    'calls with one idempotency key are applied once',
    edit(
      'core/durable/apply-call.ts',
      'if (needsRow || (once !== undefined && !isBug))',
      'if (needsRow)',
    ),
  ),
  mutant(
    'actor-entry-kept',
    'an index has only the current values of an actor',
    edit('core/durable/indexes.ts', 'if (entries.includes(entry)) continue', 'continue'),
  ),
  mutant(
    'actor-built-row-kept',
    'a search does not use an index that its host no longer maintains',
    edit('actors/durable/host/index-builder.ts', 'built !== stored.built', 'false'),
  ),
  mutant(
    'actor-newer-state-unindexed',
    'a search by old code does not miss the actors with a newer state',
    edit('actors/durable/host/index-builder.ts', 'this.#outdated.has(kind)', 'false'),
  ),
  mutant(
    'actor-entries-not-rebuilt',
    'a search finds the actors that have not changed since a split or a merge',
    edit('actors/durable/host/index-builder.ts', 'actor.batch.writeAllEntries(actor)', ''),
  ),
  mutant(
    'actor-built-version-ignored',
    'a search waits until a region has rebuilt the index after a merge',
    edit(
      'core/durable/index-state.ts',
      '=== version - 1 && !isBelow(built.to, to)',
      '!== undefined',
    ),
  ),
  mutant(
    'actor-removal-not-stored',
    'a search does not find what the right part of a split has removed',
    edit('core/durable/indexes.ts', 'if (storesRemovals)', 'if (false)'),
  ),
  mutant(
    'actor-left-entries-ignored',
    'a search finds the actors of the right part of a split before its index is built',
    edit('core/durable/index-state.ts', '...previous.rows.filter(isInherited)', ''),
  ),
  mutant(
    'actor-backlog-not-read',
    'a new host finds the actors that wait for a place',
    edit('actors/durable/host/wake-index.ts', '    this.#options.backlog.start()\n', ''),
  ),
  mutant(
    'actor-inline-task-stays',
    'an effect in the record gets its rows when another joins its queue',
    edit('core/durable/tasks.ts', 'inlineTask?.id === old.firstId', 'false'),
    withoutAssertions('core/durable/invariants.ts'),
  ),
  mutant(
    'actor-acknowledges-too-many',
    'an acknowledgement in memory covers only the messages that were delivered',
    edit('actors/durable/host/message-sender.ts', 'delivery.to, last)', 'delivery.to, Infinity)'),
  ),
  mutant(
    'actor-direct-to-other-region',
    'a message to another region of the same thread passes through both links',
    edit('actors/durable/host/message-sender.ts', 'to.id === region && ', ''),
    edit(
      'actors/durable/host/message-sender.ts',
      "kind: 'deliver-messages',\n              region,",
      "kind: 'deliver-messages',\n              region: to.id,",
    ),
  ),
]

export const EXPIRY = [
  mutant(
    'actor-sweep-keeps-watermark',
    'a call is applied once after its session was swept',
    edit('core/durable/session-rows.ts', '    evicted = laterTs(evicted, session.id)\n', ''),
  ),
  mutant(
    'actor-sweep-takes-new-rows',
    'a result is kept for a whole round',
    edit('core/durable/session-rows.ts', 'round < sessionRows.round', 'round <= sessionRows.round'),
  ),
  mutant(
    'actor-sweep-leaves-rows',
    'the rows of sessions are deleted',
    edit(
      'core/durable/session-rows.ts',
      'rows.set(sessionRow(rows.actor, session.id), undefined)',
      '',
    ),
  ),
  mutant(
    'actor-deletion-forgets-sessions',
    "a call is applied once after its actor's deletion has expired",
    edit('core/durable/session-rows.ts', '...evictAll(record), ', 'sessions: [], '),
  ),
  mutant(
    'actor-key-expires-early',
    'an idempotency key holds for a day',
    edit('core/durable/keys.ts', "row.startsWith('k$', end + 1)", "row.startsWith('k', end + 1)"),
  ),
  mutant(
    'actor-events-never-expire',
    'an event is kept for a day',
    edit('core/durable/keys.ts', "row[end + 1] === 'e' || ", ''),
  ),
  mutant(
    'actor-history-never-expires',
    'an entry of a history is kept for keepMs',
    edit('core/durable/history.ts', 'writeBlind(row, value, keepMs)', 'writeBlind(row, value)'),
  ),
]
