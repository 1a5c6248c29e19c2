/**
 * Pages that tell how a node is, behind the gate: `/metrics` and its like. Who holds the cluster's secret shows a glance instead: so the
 * node can be looked at when nobody can be known, and `plasma up` and `status` need no login.
 */

import type { Clock } from '../../../base/ports/clock.ts'
import type { Page } from '../../../rpc/http/page.ts'
import type { Gate } from '../../gate/gate.ts'
import { FIGURES } from '../../gate/rules/figures.ts'
import { credentialIn } from '../tokens/authenticator.ts'
import { askingBy } from './asking.ts'
import { isGlance } from './glance.ts'
import { refusal } from './refusal.ts'

export interface FiguresParts {
  readonly gate: Gate
  /** Of the cluster, all in use. */
  readonly secrets: readonly string[]
  readonly clock: Clock
}

export const guardedFigures =
  ({ gate, secrets, clock }: FiguresParts) =>
  (path: string, page: Page): Page =>
  async (visit) => {
    const asking = askingBy(visit.request, { service: FIGURES, name: path.slice(1) }, 0)
    const shown = credentialIn(asking.fields) ?? ''
    if (isGlance(shown, secrets, clock.wallMs())) return page(visit)
    const verdict = await gate.admit(asking, undefined)
    return verdict === undefined ? page(visit) : refusal(verdict)
  }
