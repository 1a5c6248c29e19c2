/** Mutants of the Lock and Election services. */

import { edit, type Mutant } from './mutant.ts'

const QUEUES = 'api/chainfire/locks/queues.ts'
const schedule = 'sim/schedules/locks.yaml'

export const LOCK_MUTANTS: readonly Mutant[] = [
  {
    name: 'waiter-ignores-own-key',
    breaks: 'a waiter whose lease has ended does not win',
    edits: [
      edit(
        QUEUES,
        'if (!found.value.succeeded) return undefined',
        'if (!found.value.succeeded) return found.header',
      ),
    ],
    schedule,
  },
  {
    name: 'waiter-wins-after-predecessor',
    breaks: 'a waiter wins only after all older keys are gone',
    edits: [
      edit(
        QUEUES,
        "only: 'delete' }, signal)",
        "only: 'delete' }, signal)\nif (!signal.aborted) return found.header",
      ),
    ],
    schedule,
  },
  {
    name: 'canceled-waiter-stays',
    breaks: 'a canceled call removes its key',
    edits: [
      edit(QUEUES, 'if (result instanceof Status) await this.#withdraw(queue, candidate)', ''),
    ],
    schedule,
  },
]
