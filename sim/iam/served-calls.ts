/** Describes the calls of an IAM run for its report. */

import type { Attempt, ChangeCall } from './workload/history.ts'

/** A refusal counts as a success, because the node has answered. */
export const unaryCallsOf = (attempts: readonly Attempt[]) =>
  attempts
    .filter(({ isStream }) => !isStream)
    .map(({ client, node = '', method, invokeUs, returnUs, sent, failure }) => ({
      ...{
        client,
        node,
        type: method,
        invokeUs,
        request: sent[0]?.body,
        outcome: failure?.text ?? 'ok',
      },
      returnUs: Number.isFinite(returnUs) ? returnUs : undefined,
      write: /\/(Put|Change)$/.test(method),
      ok: Number.isFinite(returnUs) && (failure?.outcome ?? 'refused') === 'refused',
    }))

/** Counts the changes of the policy whose outcome the client has not learned. */
export const countUnknown = (changes: readonly ChangeCall[]): number =>
  changes.filter(({ reason, result }) => reason && result === 'unknown').length
