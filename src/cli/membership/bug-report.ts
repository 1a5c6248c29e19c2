/** `plasma bug-report`: saves what a bug report needs. See docs/guides/troubleshooting.md. */

import { createReadStream, existsSync } from 'node:fs'
import { basename, join } from 'node:path'
import { createInterface } from 'node:readline'
import { gunzipSync } from 'node:zlib'
import type { Command } from 'commander'
import { NAME_PATTERN } from '../../base/ids.ts'
import { Semaphore } from '../../base/semaphore.ts'
import { Endpoints } from '../../client/endpoints.ts'
import { CallFailed } from '../../client/failure.ts'
import { Diagnostics } from '../../client/membership/diagnostics.ts'
import {
  MAX_PROFILE_SECONDS,
  type NodeDiagnostics,
  redactLogLine,
} from '../../formats/bug-report.ts'
import { fileError } from '../../node/backup/file.ts'
import { NodeError } from '../../node/error.ts'
import { versionOfPackage } from '../../package/own-files.ts'
import { collect, parseCount } from '../flags.ts'
import { writeNewFiles } from '../init/write-files.ts'
import { EXIT, outputOf, printNotice } from '../output.ts'
import { type ClusterFlags, connectOptionsOf } from '../session.ts'
import { withMemberFlags } from './command.ts'

interface Flags extends ClusterFlags {
  readonly profileSeconds: number
  readonly log?: readonly string[]
}

/** The texts of the report's files, by their paths within it. */
type Files = Map<string, string>

/** How long a call may take, besides the time of the profiles. */
const TIMEOUT_MS = 60_000
const CONCURRENT_NODES = 16
const MAX_PART_BYTES = 256 * 1024 * 1024
const MAX_LOG_LINES = 20_000

export function defineCommand(command: Command): void {
  withMemberFlags(command)
  command
    .argument('[directory]', 'the directory to create (default: plasma-report-TIME)')
    .option(
      '--profile-seconds <seconds>',
      'how long to profile each thread, or 0 for no profiles',
      (text) => (text === '0' ? 0 : parseCount('--profile-seconds', text, MAX_PROFILE_SECONDS)),
      5,
    )
    .option('--log <file>', 'the saved log of a node that is down (repeatable)', collect)
    .action((directory: string | undefined) => run(directory ?? defaultName(), command.opts()))
}

const defaultName = (): string =>
  `plasma-report-${new Date().toISOString().replace(/[-:]|\.\d+/g, '')}`

async function run(directory: string, flags: Flags): Promise<void> {
  if (directory === '') throw new NodeError('the name of the directory is empty')
  if (existsSync(directory)) throw new NodeError(`${directory} exists; choose another directory`)
  const files: Files = new Map()
  for (const [i, file] of (flags.log ?? []).entries())
    files.set(`logs/${i + 1}-${basename(file)}`, await redactedLog(file))
  const { collected, missing } = await new Collection(files, flags).run()
  if (files.size === 0) throw new NodeError(`nothing was collected: ${missing.join('; ')}`)
  const summary = {
    command: versionOfPackage(),
    date: new Date().toISOString(),
    collected,
    missing,
  }
  files.set('summary.json', pretty(summary))
  writeNewFiles(
    [...files].map(([path, text]) => ({ path: join(directory, path), text, secret: true })),
  )
  const lines = [
    `wrote ${directory}, with the parts of ${collected.join(', ') || 'no node'}`,
    ...missing.map((text) => `missing: ${text}`),
    'The report has no secret, stored key or stored value. It does have names, addresses and paths, so look through it before you share it.',
  ]
  outputOf(flags).result({ directory, collected, missing }, lines.join('\n'))
  if (missing.length > 0) process.exitCode = EXIT.damaged
}

/** Asks one endpoint after the other, until every node has answered through one of them. */
class Collection {
  readonly #files: Files
  readonly #flags: Flags
  readonly #collected = new Set<string>()
  /** Why each node has not answered so far. */
  readonly #silent = new Map<string, string>()
  readonly #missing: string[] = []

  constructor(files: Files, flags: Flags) {
    this.#files = files
    this.#flags = flags
  }

  async run(): Promise<{ collected: string[]; missing: string[] }> {
    const { endpoints, tls, token, user } = await connectOptionsOf(this.#flags)
    const timeoutMs = TIMEOUT_MS + 1000 * this.#flags.profileSeconds
    const failures: string[] = []
    for (const endpoint of endpoints) {
      if (this.#collected.size > 0 && this.#silent.size === 0) break
      const open = (ms: number) =>
        new Endpoints({ endpoints: [endpoint], tls, token, user, timeoutMs: ms })
      // An endpoint that is down must not take the whole time of a collection.
      const [quick, patient] = [open(TIMEOUT_MS / 4), open(timeoutMs)]
      try {
        await this.#askNodes(
          new Diagnostics(patient),
          await this.#askCluster(new Diagnostics(quick)),
        )
      } catch (error) {
        if (!(error instanceof CallFailed)) throw error
        failures.push(`${endpoint}: ${error.message}`)
      } finally {
        for (const each of [quick, patient]) each.close()
      }
    }
    const silent = [...this.#silent].map(([node, reason]) => `${node}, because ${reason}`)
    const missing = [...(this.#collected.size === 0 ? failures : []), ...silent, ...this.#missing]
    return { collected: [...this.#collected].sort(), missing }
  }

  /**
   * Returns the nodes whose parts are still needed. Their names become paths, so they are checked.
   */
  async #askCluster(diagnostics: Diagnostics): Promise<string[]> {
    const { node, nodes, report } = await diagnostics.ofCluster()
    if (NAME_PATTERN.test(node))
      this.#files.set(`cluster-seen-by-${node}.json`, pretty(JSON.parse(report)))
    return nodes.filter((name) => NAME_PATTERN.test(name) && !this.#collected.has(name))
  }

  async #askNodes(diagnostics: Diagnostics, nodes: readonly string[]): Promise<void> {
    const { profileSeconds } = this.#flags
    if (process.stderr.isTTY)
      printNotice(`collecting from ${nodes.join(', ')}, with profiles of ${profileSeconds} s`)
    const limit = new Semaphore(CONCURRENT_NODES)
    const ask = async (node: string): Promise<void> => {
      const { report, failure } = await diagnostics
        .ofNode(node, profileSeconds)
        .catch(({ message }: Error) => ({
          report: undefined,
          failure: `the call failed: ${message}`,
        }))
      if (report === undefined || failure !== '') this.#silent.set(node, failure)
      else this.#add(node, JSON.parse(`${gunzipSync(report, { maxOutputLength: MAX_PART_BYTES })}`))
    }
    await Promise.all(nodes.map((node) => limit.run(() => ask(node))))
  }

  #add(node: string, part: NodeDiagnostics): void {
    const add = (name: string, text: string) => this.#files.set(`${node}/${name}`, text)
    add('versions.json', pretty(part.versions))
    add('config.json', pretty(part.config))
    if (part.status) add('status.json', pretty(part.status))
    if (part.metrics) add('metrics.txt', part.metrics)
    add('log.jsonl', part.log.map((line) => `${line}\n`).join(''))
    for (const [thread, profile] of Object.entries(part.profiles))
      add(`thread-${Number(thread)}.cpuprofile`, JSON.stringify(profile))
    this.#missing.push(...part.missing.map((what) => `of ${node}, ${what}`))
    this.#collected.add(node)
    this.#silent.delete(node)
  }
}

const pretty = (value: unknown): string => `${JSON.stringify(value, null, 2)}\n`

/**
 * Returns the end of a log. The file does not say whose code has logged, so this assumes a user's.
 */
async function redactedLog(file: string): Promise<string> {
  let lines: string[] = []
  try {
    for await (const line of createInterface({ input: createReadStream(file) })) {
      // A log of systemd or Docker has a prefix before each line.
      const redacted = redactLogLine(line.slice(Math.max(0, line.indexOf('{"level"'))), true)
      if (redacted !== undefined) lines.push(`${redacted}\n`)
      if (lines.length > 2 * MAX_LOG_LINES) lines = lines.slice(-MAX_LOG_LINES)
    }
  } catch (error) {
    throw fileError(`cannot read ${file}`, error)
  }
  if (lines.length === 0) throw new NodeError(`${file} has no line of a node's log; check the path`)
  return lines.slice(-MAX_LOG_LINES).join('')
}
