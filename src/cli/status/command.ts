/** `plasma status`: prints the status of each node, and what the cluster can survive, as tables or JSON. */

import { fetchStatus } from './client.ts'
import { linksTable, nodesTable, shardsTable } from './tables.ts'
import { fetchTolerance, type TargetFlags, targetsAt } from './targets.ts'

export interface StatusOptions extends TargetFlags {
  readonly json: boolean
}

const TABLES = [nodesTable, linksTable, shardsTable]

/** Returns the exit code: 1 if a node did not respond. */
export async function runStatus(location: string, options: StatusOptions): Promise<number> {
  const targets = targetsAt(location, options)
  const statuses = await Promise.all(
    targets.map(async (target) => {
      const result = await fetchStatus(target)
      return { name: target.name ?? result.report?.node ?? location, ...result }
    }),
  )
  const { report: tolerance, failure } = await fetchTolerance(
    targets.filter((_, i) => statuses[i]?.report),
  )
  if (options.json)
    console.log(
      JSON.stringify(
        statuses.map((status) => ({ ...status, tolerance })),
        null,
        2,
      ),
    )
  else {
    console.log(TABLES.flatMap((table) => table(statuses) || []).join('\n\n'))
    if (tolerance !== undefined) console.log(`\n ${tolerance.text.replaceAll('. ', '.\n ')}`)
    else if (failure !== undefined)
      console.log(`\n What the cluster can survive is unknown: ${failure}`)
  }
  return statuses.every(({ report }) => report !== undefined) ? 0 : 1
}
