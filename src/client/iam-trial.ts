/** Evaluates requests against a proposed policy change, without applying it. */

import type { PolicyRecord, RecordKind } from '../core/iam/policy/records.ts'
import type { Asked } from '../core/iam/types.ts'
import { wireRecord } from '../wire/iam/records.ts'
import type { Operation, SimulatedAnswer } from '../wire/proto/iam/v1/iam.ts'
import { CallFailed } from './failure.ts'
import type { Iam } from './iam.ts'
import { authorizeRequest } from './iam-questions.ts'

export interface Proposal {
  /** Records to create or replace. */
  readonly put: readonly PolicyRecord[]
  readonly remove: readonly { readonly kind: RecordKind; readonly id: string }[]
}

/** The server's limit per request. */
const QUESTIONS_MAX = 1_000

export class Trial {
  readonly #iam: Iam
  readonly #operations: readonly Operation[]

  private constructor(iam: Iam, operations: readonly Operation[]) {
    this.#iam = iam
    this.#operations = operations
  }

  static async of(iam: Iam, { put, remove }: Proposal): Promise<Trial> {
    const operations: Operation[] = []
    for (const record of put) {
      const $case = (await isThere(iam, record)) ? 'update' : 'create'
      operations.push({ does: { $case, value: wireRecord(record, 0) } })
    }
    for (const { kind, id } of remove) {
      operations.push({ does: { $case: 'delete', value: { kind, id, revision: 0n } } })
    }
    return new Trial(iam, operations)
  }

  /** Returns results in request order. The proposal is validated even if there are no requests. */
  async ask(asked: readonly Asked[]): Promise<readonly SimulatedAnswer[]> {
    const answers: SimulatedAnswer[] = []
    for (let at = 0; at === 0 || at < asked.length; at += QUESTIONS_MAX) {
      const questions = asked.slice(at, at + QUESTIONS_MAX).map(authorizeRequest)
      const told = await this.#iam.simulate({ operations: this.#operations, questions })
      answers.push(...told.answers)
    }
    return answers
  }
}

async function isThere(iam: Iam, { of, record: { id } }: PolicyRecord): Promise<boolean> {
  try {
    await iam.record(of, id)
    return true
  } catch (error) {
    if (error instanceof CallFailed && error.codeName === 'NOT_FOUND') return false
    throw error
  }
}
