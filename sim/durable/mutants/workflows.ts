/** Mutants of workflows and limiters. */

import { edit, mutant } from '../../mutants/mutant.ts'

export const WORKFLOWS = [
  mutant(
    'workflows-bug-fails-request',
    "a handler's bug parks the run",
    edit('durable/workflows/results.ts', 'isBug ? { fault: error } : { error }', '{ error }'),
  ),
  mutant(
    'workflows-default-attempts-end',
    'only attempts that the author has set can end',
    edit('durable/workflows/results.ts', 'effect.limitsAttempts && ', ''),
  ),
  mutant(
    'workflows-compensation-gives-up',
    "a compensation's attempts do not end",
    edit('durable/workflows/results.ts', " && purpose !== 'undo'", ''),
  ),
  mutant(
    'workflows-repeat-has-new-key',
    'a step that is tried again keeps its idempotency key',
    edit(
      'durable/workflows/commands.ts',
      '{ onResult: onEffect(effect), data, repeats, resumes, queue, key }',
      '{ onResult: onEffect(effect), data, queue }',
    ),
  ),
  mutant(
    'workflows-repeat-overlaps',
    'a step is repeated only after its result',
    edit(
      'durable/workflows/faults.ts',
      'retry !== undefined && isIdle(fault)',
      'retry !== undefined',
    ),
  ),
  mutant(
    'workflows-cancelled-once',
    'a cancellation stays in force',
    edit(
      'durable/workflows/fiber.ts',
      'this.shields > 0 ?',
      'this.shields > 0 || this.interruptions > 0 ?',
    ),
  ),
  mutant(
    'workflows-refusal-repeated',
    'a refused step is recorded once',
    edit(
      'durable/workflows/execution.ts',
      "const isNew = entries[0]?.entry === 'input' && reader.row === journal.count()\n      for (const entry of entries) this.apply(",
      "const isNew = entries[0]?.entry === 'input' && reader.row === journal.count()\n      for (const entry of entries.filter((each) => each.entry !== 'refused')) this.apply(",
    ),
  ),
  mutant(
    'workflows-request-dropped',
    'a cancelled request that was applied returns its reply',
    edit(
      'durable/workflows/commands.ts',
      "return { ...common, type: 'request', withdraw }",
      "return { ...common, type: 'request' }",
    ),
  ),
  mutant(
    'workflows-request-not-withdrawn',
    'every wait can end',
    edit('durable/workflows/commands.ts', 'context.withdraw(task)', 'undefined'),
  ),
  mutant(
    'workflows-orphan-lives',
    'a child ends when its parent no longer waits',
    edit(
      'durable/workflows/handlers.ts',
      '  cancelIfOwner(workflow, state, requester, context)\n',
      '',
    ),
  ),
  mutant(
    'workflows-signals-outlive-run',
    'a signal belongs to one run',
    edit('durable/workflows/start.ts', '  context.collections.signals.clear()\n', ''),
  ),
  mutant(
    'workflows-signal-before-start',
    'only an early signal is kept before the start',
    edit('durable/workflows/handlers.ts', '!early || context.caller.user', 'context.caller.user'),
  ),
  mutant(
    'workflows-signal-beats-deadline',
    'a signal that arrives after a deadline loses the race',
    edit(
      'durable/workflows/driver.ts',
      'dueMs <= atMs && dueMs < (signal?.value.atMs ?? Infinity)',
      'dueMs <= atMs && signal === undefined',
    ),
  ),
  mutant(
    'workflows-completed-key-reused',
    'a start says which runs it may replace',
    edit(
      'durable/workflows/start.ts',
      "reuse !== 'never' && state.status !== 'completed'",
      "reuse !== 'never'",
    ),
  ),
  mutant(
    'workflows-compensations-in-order',
    'compensations run last first',
    edit('durable/workflows/flow.ts', 'this.#compensations.push(', 'this.#compensations.unshift('),
  ),
  mutant(
    'workflows-place-kept',
    'a run gives back its place',
    edit('durable/workflows/flow.ts', '      this.#table.abandon(step)\n', ''),
  ),
  mutant(
    'workflows-priority-ignored',
    'a limiter serves a higher priority first',
    edit(
      'durable/workflows/limiter.ts',
      '++state.lastTicket - priority * PRIORITY_STEP',
      '++state.lastTicket',
    ),
  ),
  mutant(
    'workflows-rate-exceeded',
    'a limiter keeps to its rate',
    edit(
      'durable/workflows/limiter.ts',
      'grants.count() < rate.count ? 0',
      'grants.count() <= rate.count ? 0',
    ),
  ),
  mutant(
    'workflows-reused-run-expires',
    'only a run that has ended expires',
    edit('durable/workflows/start.ts', "  context.cancelTimer('expire')\n", ''),
  ),
  mutant(
    'workflows-step-not-indexed',
    'a search finds a run in a step that has lasted',
    edit('durable/workflows/shown-waits.ts', 'if (kept && !indexed)', 'if (false)'),
  ),
  mutant(
    'workflows-retry-renews-every-key',
    'a retried step that may have been done keeps its key',
    edit(
      'durable/workflows/superseded-steps.ts',
      'hasNewKey ? retryNumber : this.keyRetryNumberOf(id)',
      'retryNumber',
    ),
  ),
  mutant(
    'workflows-retry-loses-saved',
    'a retried step that keeps its key keeps its saved values',
    edit('durable/workflows/step-keys.ts', '? use.savedId : undefined', '? undefined : undefined'),
  ),
  mutant(
    'workflows-retry-keeps-every-key',
    'a retried step that was undone gets a new key',
    edit(
      'durable/workflows/superseded-steps.ts',
      'hasNewKey ? retryNumber : this.keyRetryNumberOf(id)',
      '0',
    ),
  ),
  mutant(
    'workflows-retry-keeps-undone',
    'a retry does again what was undone',
    edit('durable/workflows/retry-plan.ts', "(isUndone(step) && step.status !== 'failed') ||", ''),
  ),
  mutant(
    'workflows-retry-stays-cancelled',
    'a retry ends a cancellation',
    edit(
      'durable/workflows/retry.ts',
      'plan.staysFailed ? [] : [{ id: CANCELLATION, hasNewKey: false }]',
      '[]',
    ),
  ),
  mutant(
    'workflows-retry-skips-child',
    'a child that has failed is retried with its parent',
    edit('durable/workflows/start.ts', 'owner.tries !== old?.tries &&', 'false &&'),
  ),
  mutant(
    'workflows-key-with-other-input',
    'a retried step keeps its key only for the same request',
    edit(
      'durable/workflows/step-keys.ts',
      'use === undefined || isSameRequest(use.start, command)',
      'true',
    ),
  ),
  mutant(
    'workflows-parked-with-other-input',
    'a parked step is repeated only with the same request',
    edit('durable/workflows/faults.ts', '!isSameRequest(start, command)', 'false'),
  ),
  mutant(
    'workflows-changed-input-guessed',
    'a step that may have been done gets a new key only from an operator',
    edit('durable/workflows/step-keys.ts', 'hadNoEffect || !hasKey(use.start)', 'true'),
  ),
  mutant(
    'workflows-refunded-step-guessed',
    'an operator chooses the key of an undetermined step that was compensated',
    edit(
      'durable/workflows/retry-plan.ts',
      'refuseGuesses(possiblyUndone(undecided, compensated))',
      '',
    ),
  ),
  mutant(
    'workflows-refusal-redone',
    'a retry does not handle a signal whose sender has had its reply',
    edit('durable/workflows/answered-signals.ts', 'step.hasSender', 'false'),
    edit('durable/workflows/execution.ts', 'this.steps.verifyNotAnswered(step, isSuperseded)', ''),
  ),
  mutant(
    'workflows-unanswered-signal-kept',
    'a signal that was reported as unanswered is never taken',
    edit('durable/workflows/signals.ts', 'value.waiter !== undefined', 'false'),
  ),
  mutant(
    'workflows-late-reply-lost',
    'a call that is repeated with its key gets the reply once there is one',
    edit('durable/core/withdrawals.ts', 'waiter.isKept', 'false'),
  ),
  mutant(
    'workflows-user-names-run',
    "an end user never influences a step's key",
    edit('durable/core/apply-call.ts', 'once && !user', 'once'),
  ),
  mutant(
    'workflows-parking-drops-backoff',
    'a parked step keeps its backoff',
    edit('durable/workflows/faults.ts', '!retry.isForced && !this.#isDue(fault)', 'false'),
  ),
  mutant(
    'job-acts-on-later-run',
    'a job acts only on the runs that it has found',
    edit('durable/core/apply-call.ts', 'isSame && ', ''),
  ),
  mutant(
    'job-acts-without-match',
    'a job acts on a run only while that matches',
    edit(
      'durable/core/apply-call.ts',
      ' && stillMatches(actor.kind, record, JSON.parse(onlyIf.where))',
      '',
    ),
  ),
  mutant(
    'job-ignores-denial',
    "a job has only its author's permissions",
    edit('durable/api/repairs.ts', 'if (denials[i])', 'if (false)'),
  ),
  mutant(
    'job-reports-delivery',
    'a job reports what has happened to a run',
    edit('durable/api/repairs.ts', 'await this.#requireProgress(job, key)', 'void 0'),
  ),
  mutant(
    'schedule-pause-drops-queue',
    'every due time is started, skipped or missed',
    edit(
      'durable/workflows/schedule.ts',
      '  backlog.planNext()\n',
      '  backlog.planNext()\n  context.collections.waiting.clear()\n',
    ),
  ),
  mutant(
    'schedule-starts-stale-times',
    'a schedule that cancels its runs starts only the latest due time',
    edit(
      'durable/workflows/schedule.ts',
      "overlap === 'skip' || overlap === 'cancel'",
      "overlap === 'skip'",
    ),
  ),
  mutant(
    'pause-ignored',
    'no attempt begins while its effect is paused',
    edit('durable/actors/effects/effect-runner.ts', 'this.#pauses = pauses', ''),
  ),
]
