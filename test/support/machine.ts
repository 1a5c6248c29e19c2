/**
 * A root shell on a host of the lab, for the commands of the guides. The shell is process 1 of a
 * PID namespace, so everything on the machine ends with it. The machine has its own users and its
 * own copies of the directories that an installation changes. It has no Node.js, and no way to a
 * registry.
 */

import { execFileSync } from 'node:child_process'
import { copyFileSync, linkSync, mkdirSync } from 'node:fs'
import { basename, join } from 'node:path'
import type { Child } from './child.ts'
import type { LabHost } from './lab.ts'

const OWN_DIRECTORIES = ['/etc', '/opt', '/usr/local', '/var/lib', '/root']
const TIMEOUT_MS = 90_000

export class Machine {
  readonly host: LabHost
  readonly #root: string
  #shell: Child
  #commands = 0

  /** The machine's files are under `root`, and its home directory has a link to `archive`. */
  constructor(host: LabHost, root: string, archive: string) {
    this.host = host
    this.#root = root
    for (const path of [...OWN_DIRECTORIES, '/usr/local/sbin'])
      mkdirSync(this.path(path), { recursive: true })
    execFileSync('cp', ['-a', '/etc/.', this.path('/etc')])
    copyFileSync(join(import.meta.dirname, 'systemctl.sh'), this.path('/usr/local/sbin/systemctl'))
    linkSync(archive, this.path(`/root/${basename(archive)}`))
    this.#shell = this.#boot()
  }

  /** Returns where a path of the machine is outside it. */
  path(inside: string): string {
    return join(this.#root, inside)
  }

  /**
   * Runs commands, and returns their output. Variables and the directory persist. A failure ends
   * the shell.
   */
  async run(commands: string): Promise<string> {
    const shell = this.#shell
    const first = shell.lines.length
    const marker = `finished ${++this.#commands}`
    shell.process.stdin?.write(`{ ${commands}\n} </dev/null 2>&1; echo; echo ${marker}\n`)
    await shell.waitForLine(new RegExp(`^${marker}$`), TIMEOUT_MS)
    return shell.lines.slice(first, -1).join('\n').trim()
  }

  /** Starts commands that keep running, and waits until their output matches `pattern`. */
  async start(commands: string, pattern: string): Promise<void> {
    await this.run(`: >~/output; { ${commands}\n} >>~/output 2>&1 &
      until grep -q '${pattern}' ~/output; do kill -0 $! || { cat ~/output; false; }; sleep 0.1; done`)
  }

  async powerOff(): Promise<void> {
    await this.#shell.stop('SIGKILL')
  }

  powerOn(): void {
    this.#shell = this.#boot()
  }

  #boot(): Child {
    const env = {
      HOME: '/root',
      PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin',
      NO_COLOR: '1',
      no_proxy: '*',
    }
    const variables = Object.entries(env).map(([name, value]) => `${name}=${value}`)
    const namespaces = ['--pid', '--mount-proc', '--kill-child']
    const shell = this.host.spawn('unshare', [
      ...namespaces,
      'env',
      '-i',
      ...variables,
      'bash',
      '-e',
    ])
    shell.process.stdin?.on('error', () => {})
    shell.process.stdin?.write(`cd '${this.#root}'
      for path in ${OWN_DIRECTORIES.join(' ')}; do mount --no-canonicalize --bind ".$path" $path; done
      if [ -e /usr/bin/node ]; then mount --bind /dev/null /usr/bin/node; fi
      cd; rm -f *.pid\n`)
    return shell
  }
}
