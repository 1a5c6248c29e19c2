/**
 * `plasma status`: prints the status of each node, what is wrong, and what the cluster can survive,
 * as tables or JSON.
 */

import { lockHolder } from '../../node/disk/data-directory.ts'
import { fetchStatusOrLiveness } from './client.ts'
import { findingLines, findingsOf, linksTable, nodesTable, shardsTable } from './tables.ts'
import { fetchTolerance, type TargetFlags, targetsAt } from './targets.ts'

export interface StatusOptions extends TargetFlags {
  readonly json: boolean
}

const TABLES = [nodesTable, linksTable, shardsTable]

/**
 * Returns the exit code, which is 0 only if all nodes have responded, and the cluster is known to
 * serve everything.
 */
export async function runStatus(location: string, options: StatusOptions): Promise<number> {
  const targets = await targetsAt(location, options)
  const statuses = await Promise.all(
    targets.map(async (target) => {
      const result = await fetchStatusOrLiveness(target)
      const { url, data } = target
      const portless = url === undefined && data !== undefined && { pid: lockHolder(data)?.pid }
      const name = target.name ?? result.report?.node ?? location
      return { name, ...result, ...(portless && { portless }) }
    }),
  )
  const { report: tolerance, failure } = await fetchTolerance(
    targets.filter((_, i) => statuses[i]?.report),
  )
  const findings = findingsOf(statuses, tolerance?.findings)
  if (options.json)
    console.log(
      JSON.stringify(
        statuses.map((status) => ({ ...status, tolerance, findings })),
        null,
        2,
      ),
    )
  else {
    console.log(TABLES.flatMap((table) => table(statuses) || []).join('\n\n'))
    if (findings.length > 0) console.log(`\n${findingLines(findings).join('\n')}`)
    if (tolerance !== undefined) console.log(`\n ${tolerance.text.replaceAll('. ', '.\n ')}`)
    else if (failure !== undefined)
      console.log(`\n What the cluster can survive is unknown: ${failure}`)
  }
  const isAvailable = tolerance !== undefined && tolerance.spareNodes >= 0
  const hasError = findings.some(({ severity }) => severity === 'error')
  return statuses.every(({ report }) => report !== undefined) && isAvailable && !hasError ? 0 : 1
}
