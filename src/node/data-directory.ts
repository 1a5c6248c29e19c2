/**
 * A node's data directory: the node and cluster that it belongs to, and the process that is using
 * it.
 *
 * `FORMAT` holds the on-disk version, the node's identity and, once known, the cluster's. `key` is
 * the seed of the node's key pair. `lock` names the current process for error messages; LevelDB's
 * own lock provides the mutual exclusion.
 */

import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ClusterConfig, ClusterIdentity } from '../core/membership/identity.ts'
import { createIdentity, publicKeyOf } from '../net/swarm/identity.ts'
import { NodeError } from './error.ts'
import { processStart } from './process-table.ts'
import { checkStoreOwner, claimStore, hasData, syncDirectory } from './start-history.ts'

/**
 * Incremented with every change of the on-disk format. A directory of another version is rejected.
 */
export const DISK_VERSION = 11

const RESTORE_HINT = 'restore it, or start with --rejoin to resynchronize from the other nodes'

/** The content of `FORMAT`. */
export interface Identity {
  readonly diskVersion: number
  readonly node: string
  /** 32 bytes in hex. */
  readonly publicKey: string
  /** 128 random bits in hex, generated with the directory. */
  readonly incarnation: string
  /**
   * Created by `--rejoin`, so the node joins its groups as a new member. Cleared by a change of
   * settings.
   */
  readonly rejoined: boolean
  /** Absent until the node has bootstrapped or joined a cluster. */
  readonly cluster?: StoredCluster
}

export interface StoredCluster extends ClusterIdentity, ClusterConfig {
  readonly name: string
}

export interface DataDirectory {
  readonly path: string
  readonly identity: Identity
  /** Seed of the node's key pair, in hex. */
  readonly keySeed: string
}

export interface DirectoryOptions {
  readonly path: string
  readonly clusterName: string
  readonly node: string
}

/** Locks the directory, creating it if it is empty. Throws `NodeError`. */
export function openDataDirectory(options: DirectoryOptions): DataDirectory {
  const { path, node } = options
  return withDirectoryErrors(path, () => {
    lockDirectory(path, node)
    if (existsSync(join(path, 'FORMAT'))) return readDirectory(options)
    if (hasData(path)) throw new NodeError(`${path} holds data but no FORMAT file; ${RESTORE_HINT}`)
    return writeDirectory(newDirectory(options, false))
  })
}

/**
 * Locks the directory and generates the identity that `--rejoin` gives it. Nothing is changed until
 * `replaceDataDirectory`. Throws `NodeError`.
 */
export function prepareRejoin(options: DirectoryOptions): DataDirectory {
  const { path, node } = options
  return withDirectoryErrors(path, () => {
    lockDirectory(path, node)
    return newDirectory(options, true)
  })
}

/** Moves the old content into a subdirectory, where it stays, and writes the new identity. Throws `NodeError`. */
export function replaceDataDirectory(directory: DataDirectory): void {
  const { path } = directory
  withDirectoryErrors(path, () => {
    const old = join(path, `before-rejoin-${new Date().toISOString().replaceAll(':', '')}`)
    for (const name of ['FORMAT', 'key', 'store', 'members.json', 'ready.json']) {
      if (!existsSync(join(path, name))) continue
      mkdirSync(old, { recursive: true })
      renameSync(join(path, name), join(old, name))
    }
    writeDirectory(directory)
  })
}

/** Replaces `FORMAT` durably. Throws `NodeError`. */
export function writeFormat(path: string, identity: Identity): void {
  withDirectoryErrors(path, () => {
    writeAtomically(join(path, 'FORMAT'), `${JSON.stringify(identity, null, 2)}\n`)
    syncDirectory(path)
  })
}

/** Removes the lock file. */
export function releaseDataDirectory(path: string): void {
  rmSync(join(path, 'lock'), { force: true })
}

/** Replaces a file atomically. The content is synced before the rename. */
export function writeAtomically(path: string, content: string, mode = 0o600): void {
  const tempFile = `${path}.new`
  writeFileSync(tempFile, content, { mode, flush: true })
  renameSync(tempFile, path)
}

function newDirectory({ path, node }: DirectoryOptions, rejoined: boolean): DataDirectory {
  const { seed, publicKey, incarnation } = createIdentity()
  const identity = { diskVersion: DISK_VERSION, node, publicKey, incarnation, rejoined }
  return { path, identity, keySeed: seed }
}

function writeDirectory(directory: DataDirectory): DataDirectory {
  const { path, identity, keySeed } = directory
  claimStore(path, identity.incarnation)
  writeAtomically(join(path, 'key'), keySeed, 0o600)
  // Written last, because a directory without `FORMAT` counts as empty.
  writeFormat(path, identity)
  return directory
}

function readDirectory({ path, clusterName, node }: DirectoryOptions): DataDirectory {
  const identity = readIdentity(path)
  if (identity.node !== node) {
    throw new NodeError(
      `${path} belongs to node ${identity.node}, not to ${node}; give each node its own data directory`,
    )
  }
  if (identity.cluster !== undefined && identity.cluster.name !== clusterName) {
    throw new NodeError(
      `${path} belongs to another cluster, named ${identity.cluster.name}; use another data directory, ` +
        'or restore the previous cluster.name',
    )
  }
  const keyFile = join(path, 'key')
  const keySeed = existsSync(keyFile) ? readFileSync(keyFile, 'utf8') : ''
  if (!/^[0-9a-f]{64}$/.test(keySeed) || publicKeyOf(keySeed) !== identity.publicKey) {
    throw new NodeError(`${keyFile} is missing, damaged or from another directory; ${RESTORE_HINT}`)
  }
  const problem = checkStoreOwner(path, identity.incarnation)
  if (problem !== undefined) throw new NodeError(`${problem}; ${RESTORE_HINT}`)
  return { path, identity, keySeed }
}

/** Reads `FORMAT`. Throws `NodeError` if it is damaged or of another version. */
export function readIdentity(path: string): Identity {
  const identity = readFormat(path)
  if (identity?.diskVersion !== DISK_VERSION || !isComplete(identity)) {
    throw new NodeError(`${path}/FORMAT is damaged; ${RESTORE_HINT}`)
  }
  return identity
}

/** Parses `FORMAT` without validating it. Throws `NodeError` if it names another version. */
function readFormat(path: string): Identity | undefined {
  const identity = parseJson(readFileSync(join(path, 'FORMAT'), 'utf8')) as Identity | undefined
  const version = identity?.diskVersion
  if (typeof version === 'number' && version !== DISK_VERSION) {
    throw new NodeError(
      `${path} was written by ${version > DISK_VERSION ? 'a newer' : 'an older'} version (format ${version}, ` +
        `this one reads ${DISK_VERSION}); start that version, or use another data directory`,
    )
  }
  return identity
}

function isComplete({ node, publicKey, incarnation, cluster }: Identity): boolean {
  const isStringList = (value: unknown): boolean =>
    Array.isArray(value) && value.length > 0 && value.every((item) => typeof item === 'string')
  if (!isStringList([node, publicKey, incarnation])) return false
  if (cluster === undefined) return true
  const { id, name, members, incarnations, settings } = { ...cluster }
  const lists = [[name], members, incarnations, ...(Array.isArray(settings) ? settings : [[]])]
  return /^[0-9a-f]{16}$/.test(id) && lists.every(isStringList)
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text) ?? undefined
  } catch {
    return undefined
  }
}

interface Lock {
  readonly pid: number
  readonly node: string
  /** The start time, which distinguishes the process from a later one with the same PID. */
  readonly started: string | undefined
}

/** The first write to a data directory. The version check precedes it, so a directory in another format stays untouched. */
function lockDirectory(path: string, node: string): void {
  if (existsSync(join(path, 'FORMAT'))) readFormat(path)
  mkdirSync(path, { recursive: true })
  const file = join(path, 'lock')
  const holder = existsSync(file) && (parseJson(readFileSync(file, 'utf8')) as Lock | undefined)
  if (holder && Number.isInteger(holder.pid) && holder.pid !== process.pid && isRunning(holder)) {
    throw new NodeError(
      `${path} is in use by process ${holder.pid} (node ${holder.node}); stop that process first`,
    )
  }
  const lock: Lock = { pid: process.pid, node, started: processStart(process.pid) }
  writeAtomically(file, `${JSON.stringify(lock)}\n`)
}

function isRunning({ pid, started }: Lock): boolean {
  try {
    process.kill(pid, 0)
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ESRCH') return false
  }
  return processStart(pid) === started
}

/** Runs file operations on the directory, and turns a system error into a `NodeError`. */
export function withDirectoryErrors<T>(path: string, operation: () => T): T {
  try {
    return operation()
  } catch (error) {
    if (error instanceof NodeError || !(error instanceof Error && 'code' in error)) throw error
    const fix =
      error.code === 'ENOSPC'
        ? 'free some space'
        : 'check its owner and permissions, or change data: in the config'
    throw new NodeError(`the data directory ${path} cannot be used (${error.code}); ${fix}`)
  }
}
