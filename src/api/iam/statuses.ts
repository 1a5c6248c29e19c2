/** gRPC's code and text for all that IAM refuses or cannot do: `iam: REASON: FIELD: sentence`, the field if there is one. */

import type { Problem, ProblemReason } from '../../core/iam/outcome.ts'
import { Code, type CodeNumber, Status } from '../../rpc/grpc/status.ts'
import { WrongField } from './formats/shapes.ts'

const CODES: Readonly<Record<ProblemReason, CodeNumber>> = {
  unavailable: Code.UNAVAILABLE,
  undetermined: Code.UNKNOWN,
  conflict: Code.ABORTED,
  denied: Code.PERMISSION_DENIED,
  'too-often': Code.RESOURCE_EXHAUSTED,
  invalid: Code.INVALID_ARGUMENT,
  'not-found': Code.NOT_FOUND,
  exists: Code.ALREADY_EXISTS,
  'in-use': Code.FAILED_PRECONDITION,
}

export function statusOf({ reason, text, field }: Problem, within = ''): Status {
  const path = [within, field ?? ''].filter((each) => each !== '').join('.')
  return new Status(CODES[reason], `iam: ${reason}: ${path === '' ? '' : `${path}: `}${text}`)
}

export const invalid = (field: string, text: string): Status =>
  statusOf({ reason: 'invalid', text, field })

/** Answers what a request lacks by naming the field. */
export async function naming<T>(answer: () => Promise<T | Status>): Promise<T | Status> {
  try {
    return await answer()
  } catch (error) {
    if (error instanceof WrongField) return invalid(error.field, error.message)
    throw error
  }
}
