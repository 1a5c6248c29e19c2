/** Evaluates requests against a proposed policy change, without applying it. */

import { wireRecord } from '../../api/iam/formats/records.ts'
import type { PolicyRecord, RecordKind } from '../../core/iam/policy/records.ts'
import type { AuthorizationRequest } from '../../core/iam/types.ts'
import type { Operation, SimulatedAnswer } from '../../rpc/proto/iam/v1/iam.ts'
import { CallFailed } from '../failure.ts'
import type { Iam } from './client.ts'
import { authorizeRequest } from './convert.ts'

export interface Proposal {
  /** Records to create or replace. */
  readonly put: readonly PolicyRecord[]
  readonly remove: readonly { readonly kind: RecordKind; readonly id: string }[]
}

/** The server's limit per request. */
const MAX_REQUESTS = 1_000

export class Simulation {
  readonly #iam: Iam
  readonly #operations: readonly Operation[]

  private constructor(iam: Iam, operations: readonly Operation[]) {
    this.#iam = iam
    this.#operations = operations
  }

  static async of(iam: Iam, { put, remove }: Proposal): Promise<Simulation> {
    const operations: Operation[] = []
    for (const record of put) {
      const $case = (await exists(iam, record)) ? 'update' : 'create'
      operations.push({ does: { $case, value: wireRecord(record, 0) } })
    }
    for (const { kind, id } of remove) {
      operations.push({ does: { $case: 'delete', value: { kind, id, revision: 0n } } })
    }
    return new Simulation(iam, operations)
  }

  /** Returns results in request order. The proposal is validated even if there are no requests. */
  async evaluate(requests: readonly AuthorizationRequest[]): Promise<readonly SimulatedAnswer[]> {
    const results: SimulatedAnswer[] = []
    for (let offset = 0; offset === 0 || offset < requests.length; offset += MAX_REQUESTS) {
      const questions = requests.slice(offset, offset + MAX_REQUESTS).map(authorizeRequest)
      const response = await this.#iam.simulate({ operations: this.#operations, questions })
      results.push(...response.answers)
    }
    return results
  }
}

async function exists(iam: Iam, { of, record: { id } }: PolicyRecord): Promise<boolean> {
  try {
    await iam.record(of, id)
    return true
  } catch (error) {
    if (error instanceof CallFailed && error.codeName === 'NOT_FOUND') return false
    throw error
  }
}
