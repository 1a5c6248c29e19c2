/** A naive statement of what a retry does again, and under which key. It goes by the program's tree, and not by the steps' IDs. */

import type { End } from '../../src/workflows/journal.ts'
import type { RunRetryOptions, RunStatus } from '../../src/workflows/status.ts'
import type { Begun, Outcome, Pending } from './model.ts'

/** A step that has begun. It stays the same object in later tries, unless it is replaced. */
export interface Past extends Begun {
  readonly step: Pending
  /** When the program first came to it, in any try. */
  readonly order: number
  end?: End
  stopOrder?: number
  /** Its receiver was asked to end it. */
  isWithdrawn?: boolean
}

const WORK = ['run', 'request', 'send', 'child']

const isWork = ({ step }: Past): boolean => WORK.includes(step.type)
const isCompensation = ({ step }: Past): boolean => step.isCompensation

export function statusOf({ end, stopOrder, isWithdrawn }: Past) {
  if (end === undefined) return stopOrder === undefined ? 'running' : 'cancelled'
  if (end.error === undefined) return 'completed'
  const { reason, code } = end.error
  return reason === 'withdrawn' || (isWithdrawn && code === 'cancelled') ? 'cancelled' : 'failed'
}

export function outcomeOf(
  { error, given, value = given ?? null }: End,
  { branch }: Pending,
): Outcome {
  if (error === undefined) return { value }
  const hasObeyed = branch.mustThrow && (error.reason === 'withdrawn' || error.code === 'cancelled')
  return hasObeyed
    ? { code: 'cancelled', isCancellation: true }
    : { code: error.code ?? error.reason }
}

/** Whether it has begun later, and not in another branch of the same group. */
function follows(later: Past, earlier: Past): boolean {
  const [a, b] = [later.step.branch.path, earlier.step.branch.path]
  const at = a.findIndex((each, i) => each.group !== b[i]?.group || each.index !== b[i]?.index)
  const isParallel = at >= 0 && a[at]?.group === b[at]?.group
  const isItsRace = b.some(({ group }) => group === later.step.node)
  return later.order > earlier.order && !isParallel && !isItsRace
}

function rootsOf(all: readonly Past[], run: RunStatus, from: string | undefined): Past[] {
  if (from !== undefined) return all.filter(({ id }) => id === from)
  const failed = all.filter((each) => statusOf(each) === 'failed')
  if (run.status === 'parked') return run.error?.step ? [] : failed.filter(isCompensation)
  const work = all.filter((each) => isWork(each) && !isCompensation(each))
  return failed
    .filter((each) => !isCompensation(each))
    .filter((each) => each.id === run.error?.step || !work.some((other) => follows(other, each)))
}

/** Returns whether each replaced step gets a new key, and whether the run's cancellation stays in force. */
export function replacedSteps(
  all: readonly Past[],
  run: RunStatus & { readonly isForced: boolean },
  { from, undone = [] }: RunRetryOptions,
) {
  const roots = rootsOf(all, run, from)
  const staysFailed = roots[0] !== undefined && isCompensation(roots[0])
  const isTrusted = (each: Past) =>
    statusOf(each) === 'completed' && run.status !== 'parked' && !run.isForced
  const declared = all
    .filter((each) => isWork(each) && isTrusted(each))
    .flatMap(({ step }) => step.undoes)
  const has = ({ step }: Past, names: readonly string[]) =>
    [step.node, ...step.branch.path.map(({ group }) => group)].some(({ name }) =>
      names.includes(name),
    )

  function isUndone(each: Past): boolean {
    const status = statusOf(each)
    const isChild = each.step.type === 'child'
    const isRefused = status === 'failed' && !each.end?.error?.isUndetermined
    if (!isWork(each)) return false
    if (has(each, undone) && (isChild || isRefused || status === 'completed')) return true
    if (staysFailed || isCompensation(each) || !has(each, declared)) return false
    return status === 'completed' || (isRefused && !isChild)
  }

  function isReplaced(each: Past): boolean {
    const status = statusOf(each)
    if (staysFailed) return roots.includes(each) || (isCompensation(each) && status === 'cancelled')
    if (isCompensation(each) || status === 'cancelled' || roots.includes(each)) return true
    if (status !== 'failed' && isUndone(each)) return true
    const isGiven = ['signal', 'unread'].includes(each.step.type) || each.end?.isSupplied
    if (status === 'completed' && isGiven) return false
    const isOfRace = (root: Past) =>
      each.step.branch.path.some(({ group }) => group === root.step.node)
    if (from !== undefined && roots.some(isOfRace)) return true
    return roots.some((root) => follows(each, root))
  }

  const hasNewKey = (each: Past) => isUndone(each) || (isCompensation(each) && !staysFailed)
  const steps = all.filter(isReplaced)
  const last = all.findLast((each) => !isCompensation(each))
  // A place is needed again if it was held while one of those began, or to the end.
  for (const each of staysFailed ? [] : all.toReversed()) {
    const { order, stopOrder = 0 } = each
    const isHeld = (other: Past | undefined) =>
      other && order <= other.order && other.order < stopOrder
    if (!steps.includes(each) && [...steps, last].some(isHeld)) steps.push(each)
  }
  return { replaced: new Map(steps.map((each) => [each, hasNewKey(each)])), staysFailed }
}
