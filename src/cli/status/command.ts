/** `plasma status`: prints the status of each node as tables or JSON. */

import { type CredentialFlags, credentialsOf } from '../auth/credentials.ts'
import { loadNodeConfigs } from '../node-configs.ts'
import { fetchStatus, targetOf } from './client.ts'
import { linksTable, type NodeStatus, nodesTable, shardsTable } from './tables.ts'

export interface StatusOptions extends CredentialFlags {
  readonly json: boolean
  readonly token?: string
}

const TABLES = [nodesTable, linksTable, shardsTable]

/** Returns the exit code: 1 if a node did not respond. */
export async function runStatus(location: string, options: StatusOptions): Promise<number> {
  const statuses = await Promise.all(fetchAll(location, options))
  if (options.json) console.log(JSON.stringify(statuses, null, 2))
  else console.log(TABLES.flatMap((table) => table(statuses) || []).join('\n\n'))
  return statuses.every(({ report }) => report !== undefined) ? 0 : 1
}

function fetchAll(location: string, flags: StatusOptions): Promise<NodeStatus>[] {
  const given = credentialsOf(flags)
  const { token } = flags
  const address = /^(?:(https?):\/\/)?([^/]+:\d+)\/?$/.exec(location)
  if (address !== null) {
    const [, scheme = given === undefined ? 'http' : 'https', hostAndPort] = address
    const target = { url: `${scheme}://${hostAndPort}`, credentials: () => given, token }
    return [
      fetchStatus(target).then((result) => ({ name: result.report?.node ?? location, ...result })),
    ]
  }
  return loadNodeConfigs(location, []).map(async ({ config }) => ({
    name: config.node,
    ...(await fetchStatus(targetOf(config, given, token))),
  }))
}
