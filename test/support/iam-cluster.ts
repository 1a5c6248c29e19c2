/** Starts a cluster of real processes with `access: iam`. */

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { runProgram } from './child.ts'
import { type ClusterOptions, TestCluster, until } from './cluster.ts'
import { PLASMA } from './program.ts'

export interface IamCluster {
  readonly cluster: TestCluster
  /** Path of the bootstrap credential file. */
  readonly credential: string
}

export async function startIamCluster(options: ClusterOptions = {}): Promise<IamCluster> {
  const { sets = [] } = options
  const cluster = await TestCluster.start({ ...options, sets: ['access=iam', ...sets] })
  const credential = await awaitCredential(cluster).catch(async (error) => {
    await cluster.stop()
    throw error
  })
  return { cluster, credential }
}

/** Waits until a node has written the bootstrap credential, and returns the file's path. */
export async function awaitCredential(cluster: TestCluster): Promise<string> {
  const files = cluster.nodes.map(({ data }) => join(data, 'bootstrap-credential'))
  await until(
    60_000,
    () => 'no credential was written',
    () => files.some(existsSync),
  )
  return files.find(existsSync) ?? ''
}

/**
 * Creates the first administrator, `root`, and returns its API key once every shard has the new
 * policy.
 */
export async function createFirstAdministrator({
  cluster,
  credential,
}: IamCluster): Promise<string> {
  const token = readFileSync(credential, 'utf8').trim()
  const argv = [PLASMA, 'iam', 'bootstrap', 'root', '--token', token]
  const { code, stdout, stderr } = await runProgram(process.execPath, argv, {
    env: cluster.environment,
    timeoutMs: 60_000,
  })
  if (code !== 0) throw new Error(stderr)
  let revisions: readonly (number | undefined)[] = []
  await until(
    30_000,
    () => `the threads have the policy's revisions ${JSON.stringify(revisions)}`,
    async () => {
      revisions = await revisionsOf(cluster)
      return new Set(revisions).size === 1
    },
  )
  cluster.token = stdout.trim()
  return cluster.token
}

/** Returns the policy revision of every shard on every node. */
async function revisionsOf(cluster: TestCluster): Promise<readonly (number | undefined)[]> {
  const statuses = await Promise.all(cluster.nodes.map((_, i) => cluster.status(i)))
  return statuses.flatMap((status) =>
    (status?.shards ?? []).flatMap(({ guard }) => (guard ? [guard.policy?.revision] : [])),
  )
}
