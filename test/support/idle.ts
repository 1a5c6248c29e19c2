/** Runs a program only while a core has nothing else to do. See sched(7). */

import { spawnSync } from 'node:child_process'
import { Child } from './child.ts'

/** Runs a command at the lowest priority, and kills it when its parent ends. Both programs are from util-linux. */
const WHEN_IDLE = 'setpriv --pdeathsig KILL chrt --idle 0'
export const HAS_IDLE_PRIORITY: boolean = spawnSync('sh', ['-c', `${WHEN_IDLE} true`]).status === 0

/**
 * Linux may first divide the time among sessions, and actor processes have their own. So the program gets one too, with
 * the least weight.
 */
const SCRIPT = `[ ! -w /proc/self/autogroup ] || echo 19 >/proc/self/autogroup
exec ${WHEN_IDLE} "$@"`

/** Where that does not work, it has the usual priority. */
export function startWhenIdle(program: string, args: readonly string[]): Child {
  if (!HAS_IDLE_PRIORITY) return new Child(program, args)
  return new Child('sh', ['-c', SCRIPT, 'sh', program, ...args], { group: true })
}
