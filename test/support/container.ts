/**
 * A stand-in for a container engine. It runs the Dockerfile's command on a host of the lab, in its
 * own PID and mount namespaces, without privileges, and with a read-only root. The machine's /usr
 * takes the place of the base image.
 */

import assert from 'node:assert/strict'
import { chmodSync, mkdtempSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Child, type ProgramResult, runProgram } from './child.ts'
import { findOnPath, unlessInstalled } from './etcd.ts'
import { type LabHost, NEEDS_LAB } from './lab.ts'
import { PLASMA } from './program.ts'

const ROOT = join(import.meta.dirname, '../..')
export const CONTRIB = join(ROOT, 'contrib')
export const WAIT_MS = 90_000

/** The `skip` option of a test that runs containers, and needs these further programs. */
export const unlessContainers = (...programs: readonly string[]): string | false =>
  NEEDS_LAB.skip || unlessInstalled(...['bwrap', 'tini', ...programs].map(findOnPath))

/** The arguments of each of the Dockerfile's instructions with this name. */
export function instructions(name: string): string[] {
  const text = readFileSync(join(CONTRIB, 'docker/Dockerfile'), 'utf8').replaceAll('\\\n', '')
  return text.match(new RegExp(`(?<=^${name} ).*`, 'gm')) ?? assert.fail(`no ${name}`)
}

/** An empty directory that every user can write. */
export function createVolume(parent: string): string {
  const path = mkdtempSync(join(parent, 'volume-'))
  chmodSync(path, 0o777)
  return path
}

export interface ContainerOptions {
  /** The root directory of a built image. Default: the program under test. */
  readonly image?: string
  readonly entrypoint?: readonly string[]
  readonly args?: readonly string[]
  readonly env: Readonly<Record<string, string>>
  /** `UID:GID`. */
  readonly user?: string
  /** Paths of the machine, by their path in the container. */
  readonly mounts: Readonly<Record<string, string>>
  /** The directories of its cgroups. */
  readonly cgroups?: readonly string[]
}

export class Container {
  readonly child: Child
  readonly #options: ContainerOptions

  constructor(host: LabHost, options: ContainerOptions) {
    this.#options = options
    const { entrypoint = listOf('ENTRYPOINT'), args = listOf('CMD'), cgroups = [] } = options
    const enter = cgroups.map((path) => `echo $$ >${path}/cgroup.procs;`).join('')
    // bwrap may not signal another user, so an outer namespace ends the container with this child.
    const outer = ['unshare', '--pid', '--mount-proc', '--kill-child']
    const sandbox = [...outer, 'bwrap', '--unshare-pid', '--as-pid-1', ...rootOf(options)]
    const command = this.#asUser([...entrypoint, ...args])
    this.child = host.spawn('sh', ['-ec', `${enter} exec "$@"`, 'sh', ...sandbox, ...command])
  }

  /** The machine's ID of the container's process 1. */
  get pid(): number {
    const [pid] = this.child.isRunning ? childrenOf(this.child.pid).flatMap(childrenOf) : []
    return pid ?? assert.fail(`it has ended:\n${this.child.output}`)
  }

  /** Like `docker exec`. */
  exec(command: readonly string[], env = {}): Promise<ProgramResult> {
    const enter = [`--target=${this.pid}`, '--mount', '--net', '--pid', '--root', '--wd']
    return runProgram('nsenter', [...enter, ...this.#asUser(command, env)], { timeoutMs: WAIT_MS })
  }

  /** Runs `plasma` in the container, and returns its output. Throws if it fails. */
  async plasma(command: string, token?: string): Promise<string> {
    const env = token === undefined ? {} : { PLASMA_TOKEN: token }
    const { code, stdout, stderr } = await this.exec(['plasma', ...command.split(' ')], env)
    assert.equal(code, 0, stderr)
    return stdout.trim()
  }

  /** Signals process 1, and returns its exit code. */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> {
    process.kill(this.pid, signal)
    const timer = setTimeout(() => this.child.kill('SIGKILL'), WAIT_MS)
    const { code } = await this.child.exit
    clearTimeout(timer)
    return code
  }

  #asUser(command: readonly string[], extra = {}): string[] {
    const [uid, gid] = (this.#options.user ?? `${instructions('USER')}`).split(':')
    const env = { PATH: '/usr/local/bin:/usr/bin', ...this.#options.env, ...extra }
    return [
      ...['/usr/bin/setpriv', `--reuid=${uid}`, `--regid=${gid}`, '--clear-groups'],
      ...['/usr/bin/env', '-i', ...instructions('ENV')],
      ...Object.entries(env).map(([name, value]) => `${name}=${value}`),
      ...command,
    ]
  }
}

export const childrenOf = (pid: number): number[] =>
  readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g)?.map(Number) ?? []

/** Runs the guide's loop: only one member has the bootstrap credential. */
export async function createAdministrator(containers: readonly Container[]): Promise<string> {
  const errors: string[] = []
  for (const container of containers) {
    const { code, stdout, stderr } = await container.exec(['plasma', 'iam', 'bootstrap', 'ada'])
    if (code === 0) return stdout.trim()
    errors.push(stderr)
  }
  return assert.fail(errors.join(''))
}

/** The command of the image's health check. */
export const HEALTH_CHECK: readonly string[] = JSON.parse(
  `${instructions('HEALTHCHECK')}`.replace(/.* CMD /, ''),
)

const listOf = (name: string): string[] => JSON.parse(`${instructions(name)}`)

/** The options of bwrap that build the file system. */
function rootOf({ image, mounts }: ContainerOptions): string[] {
  const base = [
    ...['/etc', '/var', '/var/lib'].flatMap((path) => ['--dir', path]),
    ...['/usr', '/bin', '/lib', '/lib64', '/sys'].flatMap((path) => ['--ro-bind-try', path, path]),
    ...['--proc', '/proc', '--dev', '/dev', '--tmpfs', '/usr/local', '--dir', '/usr/local/bin'],
  ]
  const program = image
    ? ['/opt', '/usr/local/bin'].flatMap((path) => ['--ro-bind', join(image, path), path])
    : [
        ...['--ro-bind', process.execPath, '/usr/local/bin/node'],
        ...parentsOf(ROOT).flatMap((path) => ['--dir', path]),
        ...['--ro-bind', ROOT, ROOT, '--symlink', PLASMA, '/usr/local/bin/plasma'],
      ]
  const config = image ? join(image, 'etc/plasma') : join(CONTRIB, 'docker')
  const volumes = Object.entries({ '/etc/plasma': config, ...mounts }).flatMap(([path, source]) => [
    path.startsWith('/etc/') ? '--ro-bind' : '--bind',
    source,
    path,
  ])
  return [
    ...base,
    ...volumes,
    ...program,
    '--remount-ro',
    '/',
    '--chdir',
    `${instructions('WORKDIR')}`,
  ]
}

/** Docker's have mode 755, but those that bwrap creates by itself may not. */
const parentsOf = (path: string): string[] =>
  [...path.matchAll(/(?<=.)\//g)].map(({ index }) => path.slice(0, index))
