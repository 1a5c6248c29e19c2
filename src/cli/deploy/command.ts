/** `plasma deploy`: deploys durable actors to a running cluster, lists the deployments, and rolls back. */

import type { Command } from 'commander'
import type { Deployment, DeployOptions, DeployResult } from '../../client/deployments.ts'
import { timeOf } from '../actors/session.ts'
import { parseCount } from '../flags.ts'
import { useLocalNode } from '../local-node.ts'
import { EXIT, escapeText, formatSize, type Output, printNotice } from '../output.ts'
import { type ClusterFlags, withClusterFlags, withSession } from '../session.ts'
import { bundleActors } from './bundle.ts'
import { type BundleWarning, describeWarning } from './warnings.ts'

interface Flags extends ClusterFlags {
  readonly removeKinds?: boolean
}

export function defineCommand(deploy: Command): void {
  withClusterFlags(deploy)
    .argument('<file>', 'a TypeScript or JavaScript file that exports all deployed actors')
    .option('--remove-kinds', 'allow the code to lack kinds that are deployed')
    .hook('preAction', useLocalNode)
    .action(
      withSession<Flags>(async ({ client, out }, flags, file) => {
        const { warnings, ...bundle } = await bundleActors(file)
        // Before the deployment, because they may explain its failure.
        for (const warning of warnings)
          console.error(`plasma: warning: ${describeWarning(warning)}`)
        const result = await client.deployments.deploy(bundle, optionsOf(out, flags))
        report(out, { ...result, warnings })
      }),
    )
  deploy
    .command('history')
    .description('List the latest deployments')
    .action(
      withSession(async ({ client, out }) => {
        const columns = ['number', 'time', 'author', 'file', 'hash', 'size', 'kinds']
        out.list(await client.deployments.history(), columns, rowOf)
      }),
    )
  deploy
    .command('rollback')
    .description('Deploy the code of an earlier deployment again')
    .argument('[number]', 'default: the previous deployment')
    .action(
      withSession<Flags>(async ({ client, out }, flags, given?: string) => {
        const number = given === undefined ? undefined : parseCount('the number', given)
        report(out, await client.deployments.rollback(number, optionsOf(out, flags)))
      }),
    )
}

const optionsOf = (out: Output, { removeKinds }: Flags): DeployOptions => ({
  removeKinds,
  onProgress: ({ node, state }) => out.json || printNotice(`${node}: ${state}`),
})

const kindsOf = ({ kinds }: Deployment): string =>
  kinds.map(({ kind, version }) => `${kind} v${version}`).join(', ')

const rowOf = (each: Deployment) => [
  each.number,
  timeOf(each.atMs),
  escapeText(each.author),
  escapeText(each.file),
  each.hash.slice(0, 12),
  formatSize(each.bytes),
  kindsOf(each),
]

function report(out: Output, result: DeployResult & { warnings?: readonly BundleWarning[] }): void {
  const { deployment, isUnchanged, nodes } = result
  const verb = isUnchanged ? 'already has this code' : 'is current'
  out.result(result, `deployment ${deployment.number} ${verb}: ${kindsOf(deployment)}`)
  for (const { node, state, error } of nodes) {
    if (state === 'down') out.print(`${node} is down, and will load it when it returns`)
    if (state !== 'failed') continue
    console.error(`plasma: ${node} does not run it: ${escapeText(error)}`)
    process.exitCode = EXIT.unavailable
  }
}
