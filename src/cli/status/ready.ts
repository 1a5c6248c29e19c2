/**
 * `plasma ready`: asks nodes for their page `/ready`, for scripts and for a container's health
 * check.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Command } from 'commander'
import { withCredentialFlags } from '../auth/credentials.ts'
import { secondsOption } from '../flags.ts'
import { EXIT } from '../output.ts'
import { describePageError, getPage } from './client.ts'
import { type NamedTarget, type TargetFlags, targetsAt } from './targets.ts'

interface Flags extends TargetFlags {
  readonly wait?: boolean
  /** In milliseconds. */
  readonly timeout: number
}

const POLL_INTERVAL_MS = 500
const REQUEST_TIMEOUT_MS = 10_000

export function defineCommand(command: Command): void {
  withCredentialFlags(command)
    .argument('[target]', 'config directory, config file, or HTTP address', '.')
    .option('--wait', 'wait until the nodes are ready')
    .addOption(secondsOption('--timeout', 'how long to wait', 600))
    .action(run)
}

async function run(location: string, flags: Flags): Promise<void> {
  const deadlineMs = performance.now() + (flags.wait ? flags.timeout : 0)
  for (const target of await targetsAt(location, flags)) {
    let problem = await problemOf(target)
    while (problem !== undefined && performance.now() < deadlineMs) {
      await sleep(POLL_INTERVAL_MS)
      problem = await problemOf(target)
    }
    const name = target.name ?? location
    console.log(problem === undefined ? `${name} is ready` : `${name} is not ready: ${problem}`)
    if (problem !== undefined) process.exitCode = EXIT.unavailable
  }
}

async function problemOf({ url, credentials }: NamedTarget): Promise<string | undefined> {
  if (url === undefined) return 'it has no HTTP port, so it cannot be asked'
  try {
    const page = await getPage(`${url}/ready`, credentials(), undefined, REQUEST_TIMEOUT_MS)
    return page.status === 200 ? undefined : page.body.trim()
  } catch (error) {
    return describePageError(error as Error, url) ?? `it does not answer at ${url}`
  }
}
