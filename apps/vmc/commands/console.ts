/** `plasma vm console`: a VM's serial port. */

import { setTimeout as pause } from 'node:timers/promises'
import type { Command } from 'commander'
import type { ClusterFlags, Session } from 'plasma-cluster/cli'
import { ActorError, type PlasmaClient } from 'plasma-cluster/client'
import { vmConsole } from '../actors/console.ts'
import { vm } from '../actors/vm.ts'
import { checkKey, noSuchVm, readStatus, withVmSession } from './session.ts'

const POLL_MS = 150
/** Ctrl-], as in telnet. */
const DETACH = 0x1d
const INPUT_BYTES = 768

interface Flags extends ClusterFlags {
  readonly follow?: true
  readonly interactive?: true
}

export function addConsoleCommand(parent: Command): void {
  parent
    .command('console')
    .description("Print the end of a VM's serial output")
    .argument('<vm>', 'ORG/PROJECT/NAME', checkKey)
    .option('-f, --follow', 'keep printing new output')
    .option('-i, --interactive', 'also send standard input; Ctrl-] detaches')
    .action(withVmSession<Flags>(runConsole))
}

/** Returns the output after the first `seen` bytes, as far as it is still stored. */
export async function readConsole(client: PlasmaClient, key: string, seen = 0) {
  const { total = 0, tail = '' } = (await client.actors.inspect(vmConsole, key))?.state ?? {}
  const stored = Buffer.from(tail, 'base64')
  // A lower total belongs to a new VM with this name.
  const unseen = total < seen ? total : total - seen
  return { total, bytes: stored.subarray(Math.max(0, stored.length - unseen)) }
}

async function runConsole({ client, flags }: Session<Flags>, key: string): Promise<void> {
  let seen = 0
  const print = async (): Promise<void> => {
    const { total, bytes } = await readConsole(client, key, seen)
    seen = total
    await new Promise((resolve) => process.stdout.write(bytes, resolve))
  }
  await print()
  if (seen === 0 && (await readStatus(client, key)) === undefined) throw noSuchVm(key)
  if (!flags.follow && !flags.interactive) return

  const detached = new AbortController()
  const follow = async (): Promise<void> => {
    while (!detached.signal.aborted) {
      await pause(POLL_MS)
      await print().catch(ignoreOutage)
    }
  }
  try {
    await Promise.all([follow(), flags.interactive && sendInput(client, key, detached)])
  } finally {
    detached.abort()
    process.stdin.destroy()
  }
}

function ignoreOutage(error: unknown): void {
  if (!(error instanceof ActorError && error.code === 'unavailable')) throw error
}

async function sendInput(client: PlasmaClient, key: string, detached: AbortController) {
  const { stdin } = process
  if (stdin.isTTY) {
    console.error(`connected to ${key}; press Ctrl-] to detach`)
    stdin.setRawMode(true)
  }
  for await (const chunk of stdin as AsyncIterable<Buffer>) {
    if (stdin.isTTY && chunk.includes(DETACH)) return detached.abort()
    for (let start = 0; start < chunk.length; start += INPUT_BYTES) {
      const data = chunk.subarray(start, start + INPUT_BYTES).toString('base64')
      await client.actor(vm, key).type(data)
      // Slower than the agent takes it, or a paste or a repeating key would be dropped.
      await pause(POLL_MS)
    }
  }
}
