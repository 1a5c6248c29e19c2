/** Groups parked and failed runs by their errors. */

import { formatNumber } from '../../api/admin/console/display.js'
import { badge, table } from '../../api/admin/console/parts.js'
import { linkTo } from '../../api/admin/console/view.js'
import { countBy, FILTER } from './selection.js'

const SHOWN_GROUPS = 10

/**
 * The largest groups. @param {readonly import('./selection.js').Selection[]} selections @param
 * {AbortSignal} signal
 */
export async function readErrors(selections, signal) {
  const all = await Promise.all(
    selections.map(async (each) =>
      Array.from(await countBy(each, 'error', signal), ([error, count]) => ({
        kind: each.kind.kind,
        error,
        count,
      })),
    ),
  )
  return all
    .flat()
    .sort((a, b) => b.count - a.count)
    .slice(0, SHOWN_GROUPS)
}

/**
 * @param {Awaited<ReturnType<typeof readErrors>>} groups @param
 * {import('../../api/admin/console/view.js').View} filters to keep
 */
export function errorTable(groups, filters) {
  const rows = groups.map(({ kind, error, count }) => {
    const [status = '', ...rest] = error.split(': ')
    const view = { ...filters, view: 'runs', kind, cursor: '', [`${FILTER}error`]: error }
    return [linkTo(rest.join(': '), view), kind, badge(status), formatNumber(count)]
  })
  const rowKeys = groups.map(({ kind, error }) => `${kind}/${error}`)
  return table(['Error', 'Workflow', 'Status', 'Runs'], rows, { textColumns: 3, rowKeys })
}
