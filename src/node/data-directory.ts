/**
 * A node's data directory: which node and cluster it belongs to, and which process uses it now.
 *
 * `FORMAT` holds the on-disk version, the node's identity and, once it has one, the cluster's. `key` is the seed
 * of the node's key pair. `lock` names the process that uses the directory; the store's own lock is what
 * keeps two processes apart.
 */

import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ClusterConfig, ClusterIdentity } from '../core/membership/identity.ts'
import { createIdentity, publicKeyOf } from '../net/swarm/identity.ts'
import { processStart } from './process-table.ts'
import { NodeRefused } from './refused.ts'
import { checkStoreOwner, claimStore, holdsData, syncDirectory } from './start-history.ts'

/** Grows with every change of the on-disk format. A directory of another version is rejected. */
export const DISK_VERSION = 9

const LOST = 'restore it, or start with --rejoin to come back empty'

/** The content of `FORMAT`. */
export interface Identity {
  readonly diskVersion: number
  readonly node: string
  /** 32 bytes in hex. */
  readonly publicKey: string
  /** 128 random bits in hex, generated with the directory. */
  readonly incarnation: string
  /** The directory was created by `--rejoin`: its node asks for a new place in its groups. Cleared by a change of settings. */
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

export interface Expected {
  readonly path: string
  readonly clusterName: string
  readonly node: string
}

/** Locks the directory, creating it if it is empty. Throws `NodeRefused`. */
export function openDataDirectory(expected: Expected): DataDirectory {
  const { path, node } = expected
  return explained(path, () => {
    lockDirectory(path, node)
    if (existsSync(join(path, 'FORMAT'))) return readDirectory(expected)
    if (holdsData(path)) throw new NodeRefused(`${path} holds data but no FORMAT file; ${LOST}`)
    return writeDirectory(newDirectory(expected, false))
  })
}

/**
 * Locks the directory and generates the identity that `--rejoin` gives it. Nothing is changed until
 * `replaceDataDirectory`. Throws `NodeRefused`.
 */
export function prepareRejoin(expected: Expected): DataDirectory {
  const { path, node } = expected
  return explained(path, () => {
    lockDirectory(path, node)
    return newDirectory(expected, true)
  })
}

/** Moves the old content into a subdirectory, where it stays, and writes the new identity. Throws `NodeRefused`. */
export function replaceDataDirectory(directory: DataDirectory): void {
  const { path } = directory
  explained(path, () => {
    const old = join(path, `before-rejoin-${new Date().toISOString().replaceAll(':', '')}`)
    for (const name of ['FORMAT', 'key', 'store', 'members.json', 'ready.json']) {
      if (!existsSync(join(path, name))) continue
      mkdirSync(old, { recursive: true })
      renameSync(join(path, name), join(old, name))
    }
    writeDirectory(directory)
  })
}

/** Replaces `FORMAT` durably. Throws `NodeRefused`. */
export function writeFormat(path: string, identity: Identity): void {
  explained(path, () => {
    writeAtomically(join(path, 'FORMAT'), `${JSON.stringify(identity, null, 2)}\n`)
    syncDirectory(path)
  })
}

/** Other processes may have the directory. */
export function releaseDataDirectory(path: string): void {
  rmSync(join(path, 'lock'), { force: true })
}

/** Whole or not at all, and on disk when this returns. */
export function writeAtomically(path: string, content: string, mode = 0o600): void {
  const draft = `${path}.new`
  writeFileSync(draft, content, { mode, flush: true })
  renameSync(draft, path)
}

function newDirectory({ path, node }: Expected, rejoined: boolean): DataDirectory {
  const { seed, publicKey, incarnation } = createIdentity()
  const identity = { diskVersion: DISK_VERSION, node, publicKey, incarnation, rejoined }
  return { path, identity, keySeed: seed }
}

function writeDirectory(directory: DataDirectory): DataDirectory {
  const { path, identity, keySeed } = directory
  claimStore(path, identity.incarnation)
  writeAtomically(join(path, 'key'), keySeed, 0o600)
  // Last: a directory without it counts as empty.
  writeFormat(path, identity)
  return directory
}

function readDirectory({ path, clusterName, node }: Expected): DataDirectory {
  const identity = identityOf(path)
  if (identity.node !== node) {
    throw new NodeRefused(
      `${path} belongs to node ${identity.node}, not to ${node}; give each node a directory of its own`,
    )
  }
  if (identity.cluster !== undefined && identity.cluster.name !== clusterName) {
    throw new NodeRefused(
      `${path} belongs to another cluster, named ${identity.cluster.name}; use another data directory, ` +
        'or give cluster.name its old value',
    )
  }
  const keyFile = join(path, 'key')
  const keySeed = existsSync(keyFile) ? readFileSync(keyFile, 'utf8') : ''
  if (!/^[0-9a-f]{64}$/.test(keySeed) || publicKeyOf(keySeed) !== identity.publicKey) {
    throw new NodeRefused(`${keyFile} is missing, damaged or from another directory; ${LOST}`)
  }
  const problem = checkStoreOwner(path, identity.incarnation)
  if (problem !== undefined) throw new NodeRefused(`${problem}; ${LOST}`)
  return { path, identity, keySeed }
}

/** Reads `FORMAT`. Throws `NodeRefused` if it is damaged or of another version. */
export function identityOf(path: string): Identity {
  const identity = readFormat(path)
  if (identity?.diskVersion !== DISK_VERSION || !isComplete(identity)) {
    throw new NodeRefused(`${path}/FORMAT is damaged; ${LOST}`)
  }
  return identity
}

/** Parses `FORMAT` without validating it. Throws `NodeRefused` if it names another version. */
function readFormat(path: string): Identity | undefined {
  const identity = parseJson(readFileSync(join(path, 'FORMAT'), 'utf8')) as Identity | undefined
  const version = identity?.diskVersion
  if (typeof version === 'number' && version !== DISK_VERSION) {
    throw new NodeRefused(
      `${path} was written by ${version > DISK_VERSION ? 'a newer' : 'an older'} version (format ${version}, ` +
        `this one reads ${DISK_VERSION}); start that version, or use another data directory`,
    )
  }
  return identity
}

function isComplete({ node, publicKey, incarnation, cluster }: Identity): boolean {
  const texts = (it: unknown): boolean =>
    Array.isArray(it) && it.length > 0 && it.every((each) => typeof each === 'string')
  if (!texts([node, publicKey, incarnation])) return false
  if (cluster === undefined) return true
  const { id, name, members, incarnations, settings } = { ...cluster }
  const lists = [[name], members, incarnations, ...(Array.isArray(settings) ? settings : [[]])]
  return /^[0-9a-f]{16}$/.test(id) && lists.every(texts)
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
  /** Tells the process from a later one with the same number. */
  readonly started: string | undefined
}

/** The first write to a data directory. The version check precedes it, so a directory in another format stays untouched. */
function lockDirectory(path: string, node: string): void {
  if (existsSync(join(path, 'FORMAT'))) readFormat(path)
  mkdirSync(path, { recursive: true })
  const file = join(path, 'lock')
  const holder = existsSync(file) && (parseJson(readFileSync(file, 'utf8')) as Lock | undefined)
  if (holder && Number.isInteger(holder.pid) && holder.pid !== process.pid && isRunning(holder)) {
    throw new NodeRefused(
      `${path} is in use by process ${holder.pid} (node ${holder.node}); stop that one first`,
    )
  }
  const mine: Lock = { pid: process.pid, node, started: processStart(process.pid) }
  writeAtomically(file, `${JSON.stringify(mine)}\n`)
}

function isRunning({ pid, started }: Lock): boolean {
  try {
    process.kill(pid, 0)
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ESRCH') return false
  }
  return processStart(pid) === started
}

/** Runs file operations on the directory, and turns a system error into a `NodeRefused`. */
export function explained<T>(path: string, operation: () => T): T {
  try {
    return operation()
  } catch (error) {
    if (error instanceof NodeRefused || !(error instanceof Error && 'code' in error)) throw error
    const fix =
      error.code === 'ENOSPC' ? 'free some space' : 'check who owns it, or set data: elsewhere'
    throw new NodeRefused(`the data directory ${path} cannot be used (${error.code}); ${fix}`)
  }
}
