/** Starts and stops measured processes, and reads their resource use from /proc. */

import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'

export const runFile = promisify(execFile)

export const sleep = (ms: number): Promise<void> =>
  new Promise((resolve) => setTimeout(resolve, ms))

/** Starts a process and waits for an output line that matches `ready`. */
export async function startProcess(
  program: string,
  args: readonly string[],
  ready: RegExp,
): Promise<ChildProcess> {
  const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'] })
  const recent: string[] = []
  const isReady = new Promise<void>((resolve, reject) => {
    const take = (line: string): void => {
      recent.push(line)
      if (recent.length > 20) recent.shift()
      if (ready.test(line)) resolve()
    }
    for (const stream of [child.stdout, child.stderr]) createInterface(stream).on('line', take)
    child.once('exit', (code) =>
      reject(new Error(`${program} exited with code ${code}:\n${recent.join('\n')}`)),
    )
  })
  const kill = (): boolean => child.kill('SIGKILL')
  process.once('exit', kill)
  child.once('exit', () => process.off('exit', kill))
  await isReady
  return child
}

export async function endProcess(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const ended = once(child, 'exit')
  child.kill('SIGTERM')
  const timer = setTimeout(() => child.kill('SIGKILL'), 10_000)
  await ended
  clearTimeout(timer)
}

export async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer())
  await Promise.all(servers.map((server) => once(server.listen(0, '127.0.0.1'), 'listening')))
  const ports = servers.map((server) => {
    const at = server.address()
    return typeof at === 'object' && at !== null ? at.port : 0
  })
  await Promise.all(servers.map((server) => once(server.close(), 'close')))
  return ports
}

const TICKS_PER_SECOND = 100

/** User and system CPU time of all threads, in seconds. */
export function cpuSeconds(pid: number): number {
  return secondsIn(readFileSync(`/proc/${pid}/stat`, 'utf8'))
}

function secondsIn(stat: string): number {
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND
}

export interface ThreadTime {
  readonly id: string
  readonly name: string
  readonly seconds: number
}

/** CPU time of each running thread. */
export function threadTimes(pid: number): ThreadTime[] {
  const tasks = `/proc/${pid}/task`
  return readdirSync(tasks).flatMap((id) => {
    try {
      const name = readFileSync(`${tasks}/${id}/comm`, 'utf8').trim()
      return [{ id, name, seconds: secondsIn(readFileSync(`${tasks}/${id}/stat`, 'utf8')) }]
    } catch {
      // The thread has exited.
      return []
    }
  })
}

/** Current and peak RSS in bytes. */
export function memoryOf(pid: number): { now: number; peak: number } {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  const field = (name: string): number =>
    Number(new RegExp(`^${name}:\\s+(\\d+) kB`, 'm').exec(status)?.[1]) * 1024
  return { now: field('VmRSS'), peak: field('VmHWM') }
}

/**
 * Counts fsync and fdatasync calls while `work` runs. Returns undefined if strace cannot attach.
 */
export async function countSyncs(
  pids: readonly number[],
  work: () => Promise<void>,
): Promise<number | undefined> {
  const attach = pids.flatMap((pid) => ['-p', String(pid)])
  const args = ['-f', '-qq', '-e', 'trace=fdatasync,fsync', ...attach]
  const strace = spawn('strace', args, { stdio: ['ignore', 'ignore', 'pipe'] })
  let calls = 0
  let refused = false
  createInterface(strace.stderr).on('line', (line) => {
    // strace prints an interrupted call in two lines; count only the first.
    if (/\bf(data)?sync\(/.test(line)) calls++
    if (/Operation not permitted|attach:/.test(line)) refused = true
  })
  const started = await Promise.race([
    once(strace, 'spawn').then(() => true),
    once(strace, 'error').then(() => false),
  ])
  if (!started) return undefined
  await sleep(500)
  await work()
  const ended = strace.exitCode === null ? once(strace, 'close') : Promise.resolve()
  strace.kill('SIGINT')
  await ended
  return refused ? undefined : calls
}
