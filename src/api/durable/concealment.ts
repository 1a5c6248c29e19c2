/** Keeps the cluster's troubles from end users. Such a problem's text names nodes and regions, and is for operators. */

import { OUT_OF_TIME, RESULT_NOT_KEPT } from '../../core/durable/end-users.ts'
import type { CallOutcome } from '../../core/durable/run.ts'
import type {
  ActorErrorCode,
  ActorOutcome,
  ActorProblem,
  ClientIdentity,
} from '../../core/durable/types.ts'
import { endedBy, type OnPush } from './attachments.ts'
import type { Done } from './outcome.ts'

const TEXTS: Partial<Record<ActorErrorCode, string>> = {
  unavailable: 'the service is unavailable; try again later',
  undetermined: 'the call may have been applied',
  overloaded: 'the service is overloaded; try again later',
  'no-space': 'the service has no space left',
}

/** These are about the user. */
const SHOWN = [RESULT_NOT_KEPT.text, OUT_OF_TIME.text]

function problemForUser({ code, text }: ActorProblem): ActorProblem {
  return { code, text: SHOWN.includes(text) ? text : (TEXTS[code] ?? text) }
}

export const outcomeForUser = <T>(outcome: ActorOutcome<T>): ActorOutcome<T> =>
  outcome.ok ? outcome : { ok: false, problem: problemForUser(outcome.problem) }

export const outcomesFor = <T>({ user }: ClientIdentity, done: Done<T>): Done<T> =>
  user === undefined ? done : (outcome) => done(outcomeForUser(outcome))

export function pushesFor({ user }: ClientIdentity, onPush: OnPush): OnPush {
  if (user === undefined) return onPush
  return (push) => {
    const { type, data } = push
    const outcome =
      type === 'ended' || type === 'refused' ? (JSON.parse(data) as CallOutcome) : undefined
    onPush(outcome?.type === 'rejected' ? { ...endedBy(problemForUser(outcome)), type } : push)
  }
}
