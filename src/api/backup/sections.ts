/**
 * Reads the sections of a backup: FlareDB's, and that of each key-value group, from this node's member
 * or on a store from another. The messages of failures have the form `backup: REASON: text`.
 */

import { groupActor } from '../../actors/chainfire/group/protocol.ts'
import { MemberRotation } from '../../actors/chainfire/system/group.ts'
import { groupId, type NodeName } from '../../base/ids.ts'
import type { Roster } from '../../core/membership/roster.ts'
import type { BackupGroup, FlareRecord, RecordOf } from '../../formats/backup/records.ts'
import { Code, Status } from '../../rpc/grpc/status.ts'
import { askAsync, type ExternalCaller } from '../../runtime/index.ts'
import { Backoff } from '../backoff.ts'
import { statusOf } from '../flaredb/calls.ts'
import type { AsyncFlareRouter, Outcome } from '../flaredb/router/async-router.ts'

/** Not UNAVAILABLE, which `etcdctl snapshot save` would retry for ever without a message. */
export const unavailable = (text: string): Status =>
  new Status(Code.ABORTED, `backup: unavailable: ${text}`)

export const overloaded = (text: string): Status =>
  new Status(Code.RESOURCE_EXHAUSTED, `backup: overloaded: ${text}`)

export interface GroupSectionDeps {
  readonly node: NodeName
  readonly external: ExternalCaller
  /** This thread's copy. */
  roster(): Roster | undefined
  /** The time to find a member that serves the backup, and for each page. */
  readonly timeoutMs: number
}

/** Updated while a section is read. */
export interface GroupProgress {
  /** Approximately how many pairs are still to come. */
  remainingKeys: number
  /** The member's applied index at the last page. It advances if the group is being written to. */
  appliedIndex: number
}

/**
 * Yields the group's state at a revision that includes all writes acknowledged before the first
 * `next`. Each record is one page, which may be empty. Throws `Status`.
 */
export async function* groupRecords(
  deps: GroupSectionDeps,
  name: BackupGroup,
  progress: GroupProgress = { remainingKeys: 0, appliedIndex: 0 },
): AsyncGenerator<RecordOf<'group' | 'leases' | 'pairs'>, void> {
  const { external, timeoutMs } = deps
  const { member, cursor, revision, keys } = await open(deps, name)
  const askForPage = () => askAsync(external, member, { kind: 'backup-page', cursor }, timeoutMs)
  try {
    progress.remainingKeys = keys
    yield { type: 'group', name, revision }
    for (let next = askForPage(), more = true; more; ) {
      const result = await next
      if (!result.ok) {
        const lost = `the ${name} group on ${member.node} has restarted, fallen behind or become unreachable; start the backup again`
        throw refusalOf(member.node, result) ?? unavailable(lost)
      }
      const { page, appliedIndex } = result.value
      more = page.type === 'leases' || page.more
      // The member reads the next page while this one is encoded and sent.
      if (more) next = askForPage()
      progress.appliedIndex = appliedIndex
      if (page.type === 'leases') yield page
      else {
        progress.remainingKeys = more ? Math.max(0, progress.remainingKeys - page.pairs.length) : 0
        yield { type: 'pairs', pairs: page.pairs }
      }
    }
  } finally {
    external.send(member, { kind: 'close-backup', cursor })
  }
}

async function open({ node, external, roster, timeoutMs }: GroupSectionDeps, name: BackupGroup) {
  const members = new MemberRotation(node, roster)
  const backoff = new Backoff(external, timeoutMs)
  for (; ; members.rotate()) {
    const member = groupActor.ref(members.current, groupId(name))
    // An attempt that is given up may leave a cursor behind, so only a store gives up early.
    const attemptMs = member.node === node ? backoff.remainingMs : backoff.attemptTimeoutMs
    const result = await askAsync(external, member, { kind: 'open-backup' }, attemptMs)
    if (result.ok) return { member, ...result.value }
    if (result.reason === 'timeout') backoff.recordTimeout()
    const refusal = refusalOf(member.node, result)
    if (refusal !== undefined && member.node === node) throw refusal
    const noQuorum = `${node} cannot read the ${name} group; it must reach a majority of the voters`
    const failure = refusal ?? unavailable(noQuorum)
    await new Promise<void>((retry, fail) => backoff.retry(1, failure, retry, fail))
  }
}

/** Explains a rejection for which a retry on the same member would not help. */
function refusalOf(member: NodeName, failure: object): Status | undefined {
  const reason = 'error' in failure ? failure.error : undefined
  if (reason === 'overloaded')
    return overloaded(`${member} serves too many backups; try again later`)
  if (reason !== 'corrupt') return undefined
  return unavailable(`a CORRUPT alarm applies to ${member}; use another node`)
}

/** Reads one page per record, on demand. `flare` is undefined if FlareDB is disabled. Throws `Status`. */
export async function* flareRecords(
  flare: AsyncFlareRouter | undefined,
): AsyncGenerator<FlareRecord, void> {
  if (flare === undefined) return
  const reader = flare.backup()
  try {
    for (;;) {
      const outcome = await new Promise<Outcome<FlareRecord | undefined>>((resolve) =>
        reader.next(resolve),
      )
      if (!outcome.ok) throw statusOf(outcome.problem)
      if (outcome.value === undefined) return
      yield outcome.value
    }
  } finally {
    reader.close()
  }
}

/**
 * The size of all regions by their last heartbeats, or 0 if it is unknown. It includes old versions,
 * which a backup leaves out.
 */
export async function estimateFlareBytes(flare: AsyncFlareRouter | undefined): Promise<number> {
  const outcome = await flare?.namespaces(undefined)
  return outcome?.ok ? outcome.value.reduce((sum, { bytes }) => sum + bytes, 0) : 0
}
