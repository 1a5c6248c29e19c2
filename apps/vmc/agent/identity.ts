/** Ties a data directory to one host name and one running agent. */

import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, linkSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { CommandError } from 'plasma/cli'

/**
 * Locks the directory until this process ends, and returns its random ID. Throws `CommandError` if it
 * belongs to another name, or has another agent.
 */
export async function claimDirectory(directory: string, name: string): Promise<string> {
  const file = join(directory, 'identity')
  const [, machine, owner] = /^([0-9a-f]{32}) (\S+)\n$/.exec(readOrCreate(file, name)) ?? []
  if (machine === undefined) {
    throw new CommandError(`${file} is damaged; see "Replace a host" in the PlasmaVMC reference`)
  }
  if (owner !== name) {
    throw new CommandError(
      `${directory} belongs to the host ${owner}. If it is a copy, remove it, or VMs will run twice; otherwise set name: ${owner}`,
    )
  }
  // Linux releases an abstract socket however its process ends, so there is no stale lock.
  const lock = createServer((socket) => socket.destroy()).unref()
  lock.listen(`\0plasma-vmc-${createHash('sha256').update(machine).digest('hex')}`)
  await once(lock, 'listening').catch(() => {
    throw new CommandError(`another agent is using ${directory}; stop it first`)
  })
  return machine
}

function readOrCreate(file: string, name: string): string {
  const temporary = `${file}.${process.pid}`
  try {
    if (!existsSync(file)) {
      mkdirSync(join(file, '..'), { recursive: true, mode: 0o700 })
      const text = `${randomBytes(16).toString('hex')} ${name}\n`
      writeFileSync(temporary, text, { mode: 0o600, flush: true })
      linkSync(temporary, file)
      rmSync(temporary)
    }
    return readFileSync(file, 'utf8')
  } catch (error) {
    throw new CommandError(`cannot use the data directory: ${(error as Error).message}`)
  }
}
