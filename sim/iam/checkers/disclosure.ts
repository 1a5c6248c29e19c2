/** Checks that no error or decision names a record of a tenant in which the caller has no rights. */

import type { Violation } from '../../engine/report.ts'
import { textOf } from '../workload/history.ts'
import { intervalOf, type RunModel } from './model.ts'

/** The ID of a tenant's record begins with its org. */
const TENANTS_ID = /\b(red|blue|calm)(\/[\w-]+)+/g

export function checkDisclosure(model: RunModel): Violation[] {
  const { policies } = model
  return model.history.attempts.flatMap((attempt) => {
    const { method, failure, received, sent } = attempt
    const said = failure?.text ?? (method.startsWith('iam.v1.IamAuthz') ? textOf(received) : '')
    const names = said.match(TENANTS_ID) ?? []
    const principal = names.length > 0 ? model.subjectOf(attempt)?.principal : undefined
    if (principal === undefined) return []
    const asked = textOf(sent)
    const possible = policies.during(intervalOf(attempt), policies.bounds.staleUs)
    const secret = names.find(
      (name) =>
        !asked.includes(name) &&
        possible.some((policy) =>
          (['binding', 'guardrail', 'role', 'group', 'project'] as const).some((kind) =>
            policy.get(kind, name),
          ),
        ) &&
        !possible.some((policy) =>
          policy
            .bindingsOf(principal, 0)
            .some(
              ({ effect, scope: { org } }) =>
                effect === 'allow' && (org === undefined || name.startsWith(`${org}/`)),
            ),
        ),
    )
    return secret ? [model.violation('iam.disclosure', attempt, `names ${secret}`)] : []
  })
}
