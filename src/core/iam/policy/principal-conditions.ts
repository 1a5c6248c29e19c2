/** What a condition says about a principal before any request is known. */

import { compileCondition, type Truth } from '../condition.ts'
import type { Condition, PrincipalRef, Test } from '../types.ts'

const isOfPrincipal = ({ key }: Test): boolean => key.startsWith('principal.')

export function testsPrincipal(condition: Condition): boolean {
  if ('all' in condition) return condition.all.some(testsPrincipal)
  if ('any' in condition) return condition.any.some(testsPrincipal)
  return 'not' in condition ? testsPrincipal(condition.not) : isOfPrincipal(condition)
}

/** `true` or `false` if that is the result for every request of the principal, at any time; otherwise `unknown`. */
export function truthFor(condition: Condition, principal: PrincipalRef): Truth {
  const asked = { principal, action: '', resource: { kind: '', id: '' }, context: { nowMs: 0 } }
  return compileCondition(withoutRequest(condition))(asked)
}

const UNKNOWN: Test = { key: 'request.attribute.unknown', is: 'bool', of: true }

function withoutRequest(condition: Condition): Condition {
  if ('all' in condition) return { all: condition.all.map(withoutRequest) }
  if ('any' in condition) return { any: condition.any.map(withoutRequest) }
  if ('not' in condition) return { not: withoutRequest(condition.not) }
  const hasVariable = JSON.stringify(condition.of).includes('${')
  return isOfPrincipal(condition) && !hasVariable ? condition : UNKNOWN
}
