/** Puts together what the IAM suite's checkers know about a run. */

import { shownBy, type Violation } from '../../engine/report.ts'
import { type Attempt, type IamHistory, textOf } from '../workload/history.ts'
import { type Answer, answersOf, valuesIn } from './answers.ts'
import { type Bounds, type Commit, type Interval, PolicyHistory } from './policy-history.ts'
import { nameOf } from './policy-model.ts'
import { UNAUTHENTICATED_METHODS } from './requirements.ts'
import { ceilingOf, TokenModel } from './token-model.ts'
import type { Subject } from './verdict.ts'

const MAX_DESCRIPTION = 900

export const intervalOf = ({ invokeUs, returnUs }: Attempt): Interval => ({
  fromUs: invokeUs,
  toUs: returnUs,
})

export class RunModel {
  readonly history: IamHistory
  readonly policies: PolicyHistory
  readonly tokens: TokenModel
  /** The attempts that tried to write each value. */
  readonly writers = new Map<string, Attempt[]>()
  readonly answers: readonly Answer[]

  constructor(history: IamHistory, commits: readonly Commit[], bounds: Bounds) {
    this.history = history
    this.policies = new PolicyHistory(commits, history.changes, bounds)
    this.tokens = new TokenModel(history, this.policies)
    const gated = history.attempts.filter(({ method }) => !UNAUTHENTICATED_METHODS.has(method))
    for (const attempt of gated.filter(({ method }) => !method.startsWith('iam.')))
      for (const value of valuesIn(attempt.sent))
        this.writers.set(value, [...(this.writers.get(value) ?? []), attempt])
    this.answers = gated.flatMap((attempt) =>
      answersOf(attempt, (body) => this.#sentUs(body), bounds),
    )
  }

  /** Returns undefined if the attempt has no genuine credential. */
  subjectOf(attempt: Attempt): Subject | undefined {
    const credential = this.tokens.presentedBy(attempt)
    return (
      credential && {
        principal: credential.principal,
        ceiling: ceilingOf(credential.scope),
        sourceIp: attempt.address,
      }
    )
  }

  /** Describes the attempt, and then what is wrong with it. */
  violation(
    invariant: string,
    attempt: Attempt,
    problem: string,
    request = attempt.sent[0]?.body,
  ): Violation {
    const { method, node, address, failure } = attempt
    const credential = this.tokens.presentedBy(attempt)
    const scope = credential?.scope ? ` with the scope "${credential.scope}"` : ''
    const caller = credential ? `${nameOf(credential.principal)}${scope}` : 'an unknown caller'
    const call = `${method} ${textOf(request).slice(0, MAX_DESCRIPTION)} by ${caller} from ${address} to ${node}`
    return {
      invariant,
      message: `${call}${failure ? ` (${failure.text})` : ''} ${problem}`,
      ...shownBy(attempt),
    }
  }

  /** A message cannot be older than the writes or the revision of the policy that it reports. */
  #sentUs(body: unknown): number {
    const { revision } = body as { revision?: bigint }
    const commit = this.policies.commits.findLast((each) => each.revision <= (revision ?? 0n))
    const change = commit && this.history.changes.find(({ reason }) => reason === commit.reason)
    const causes = [
      change?.attempts[0],
      ...valuesIn(body).map((value) => this.writers.get(value)?.[0]),
    ]
    return Math.max(...causes.map((attempt) => attempt?.invokeUs ?? 0))
  }
}
