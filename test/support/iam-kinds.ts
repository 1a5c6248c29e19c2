import type { RecordKind } from '../../src/core/iam/policy/records.ts'
import type { TokenChange } from '../../src/core/iam/token/records.ts'

/**
 * Every kind of data that IAM stores. Tests key their cases by it, so a missing case fails to
 * compile.
 */
export type IamKind =
  | RecordKind
  | TokenChange['of']
  | 'session'
  | 'audit of changes'
  | 'audit of decisions'
