/**
 * The way back for a cluster whose administrators are all gone: whoever has the disk of a stopped node and the secret of the
 * cluster leaves a request there. The node, once it is started, makes somebody who may do everything for an hour, by a
 * change like any other: it stands in the administrative chain, with the reason that was given.
 */

import { chownSync, existsSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { REASON_MAX } from '../actors/iam/rows.ts'
import { recordBytes, recordKey } from '../api/iam/formats/records.ts'
import { newApiKey } from '../api/iam/formats/tokens/api-key.ts'
import { tokenRow } from '../api/iam/formats/tokens/records.ts'
import { keyOfSecret, seal, unseal } from '../api/iam/formats/tokens/root-key.ts'
import type { Log } from '../base/ports/log.ts'
import { good } from '../core/iam/outcome.ts'
import { SYSTEM_ADMIN } from '../core/iam/policy/built-in.ts'
import type { PolicyRecord } from '../core/iam/policy/records.ts'
import { secureRandomBytes } from '../runtime/threads/real-clock.ts'
import type { NodeConfig } from './config/schema.ts'
import { openDataDirectory, releaseDataDirectory, writeAtomically } from './data-directory.ts'
import type { Guard } from './guard.ts'
import type { NodePlan } from './plan.ts'
import { NodeRefused } from './refused.ts'

const FILE = 'recovery'
/** From when the node was started. */
const LIFE_MS = 60 * 60 * 1000
/** A request that waits longer is forgotten. */
const WAITS_MS = 24 * LIFE_MS
/** Before a cluster that does not answer is asked again. */
const AGAIN_MS = 1_000

interface Request {
  readonly id: string
  /** Of the API key's secret, in hex. */
  readonly hash: string
  readonly atMs: number
  readonly reason: string
}

/** What a request is sealed for: no other node takes it. */
const aboutOf = (cluster: string, node: string): string => `recovery of ${cluster}/${node}`

/** Leaves a request on a stopped node's disk. Gives the API key. Throws `NodeRefused`. */
export function askForRecovery(config: NodeConfig, reason: string): string {
  const { access, cluster, data: path, node } = config
  if (access !== 'iam') throw new NodeRefused('access is open: everybody may do everything anyway')
  if (reason.length > REASON_MAX) {
    throw new NodeRefused(`--reason has ${reason.length} characters; give at most ${REASON_MAX}`)
  }
  if (!existsSync(join(path, 'FORMAT'))) {
    throw new NodeRefused(`${path} holds no node: name the config of one that has run`)
  }
  openDataDirectory({ path, clusterName: cluster.name, node })
  try {
    const key = newApiKey(secureRandomBytes)
    const hash = Buffer.from(key.hash).toString('hex')
    const request: Request = { id: key.id, hash, atMs: Date.now(), reason }
    const [secret] = [cluster.secret].flat() as [string]
    const about = aboutOf(cluster.name, node)
    const sealed = seal(
      Buffer.from(JSON.stringify(request)),
      keyOfSecret(secret),
      about,
      secureRandomBytes,
    )
    const file = join(path, FILE)
    writeAtomically(file, Buffer.from(sealed).toString('base64'), 0o600)
    // Whoever asks may be root, and the node somebody else.
    const { uid, gid } = statSync(join(path, 'FORMAT'))
    chownSync(file, uid, gid)
    return key.text
  } finally {
    releaseDataDirectory(path)
  }
}

/** Does what was asked for on this disk, if anything was; goes on until the cluster could be asked. Never rejects. */
export async function recover(guard: Guard, plan: NodePlan, log: Log): Promise<void> {
  const file = join(plan.data, FILE)
  if (!existsSync(file)) return
  try {
    await recoverBy(file, guard, plan, log)
  } catch (error) {
    log.error(
      { file, error },
      'a recovery failed: check that the node may read and remove its file',
    )
  }
}

async function recoverBy(file: string, { policy }: Guard, plan: NodePlan, log: Log): Promise<void> {
  const request = requestIn(readFileSync(file, 'utf8'), plan)
  if (request === undefined || request.atMs + WAITS_MS < Date.now()) {
    rmSync(file)
    log.error({ file }, 'a recovery was refused: another secret sealed it, or it waited for a day')
    return
  }
  const user = `recovery-${request.id.slice(0, 8)}`
  for (let done = false; !done; ) {
    const atMs = Date.now()
    const rows = rowsOf(request, user, atMs)
    const note = {
      atMs,
      actor: 'system/recovery',
      action: 'iam:credential:create',
      target: `user/${user}`,
      source: '',
      reason: request.reason,
    }
    const keys = rows.map(({ key }) => key)
    // Found: the node died before it could remove the file.
    const changed = await policy.store.change(keys, (found) =>
      good({ rows: keys.some((key) => found.has(key)) ? [] : rows, note, value: undefined }),
    )
    done = changed.ok
    if (!done) await pause(AGAIN_MS, undefined, { ref: false })
  }
  rmSync(file)
  log.warn({ user, reason: request.reason }, 'somebody with the secret of the cluster took it over')
}

function requestIn(text: string, { cluster, tokens, tree }: NodePlan): Request | undefined {
  const sealed = new Uint8Array(Buffer.from(text, 'base64'))
  const about = aboutOf(cluster, tree.node)
  const plain = tokens.secrets
    .map((secret) => unseal(sealed, keyOfSecret(secret), about))
    .find((each) => each !== undefined)
  return plain && (JSON.parse(Buffer.from(plain).toString('utf8')) as Request)
}

function rowsOf({ id, hash }: Request, user: string, nowMs: number) {
  const principal = { kind: 'user', id: user } as const
  const expiresMs = nowMs + LIFE_MS
  const title = 'Whoever recovered the cluster'
  const records: readonly PolicyRecord[] = [
    { of: 'user', record: { id: user, title, disabled: false, deleted: false } },
    {
      of: 'binding',
      record: {
        id: user,
        principal,
        role: SYSTEM_ADMIN,
        scope: {},
        effect: 'allow',
        expiresAt: expiresMs,
        breakGlass: true,
      },
    },
  ]
  const now = {
    kind: 'api-key',
    principal,
    label: 'recovery',
    proof: new Uint8Array(Buffer.from(hash, 'hex')),
    scope: '',
    createdMs: nowMs,
    cut: 0,
    expiresMs,
  } as const
  return [
    ...records.map((it) => ({ key: recordKey(it.of, it.record.id), value: recordBytes(it) })),
    tokenRow({ of: 'credential', id, now }),
  ]
}
