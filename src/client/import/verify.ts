/** Compares the copy with the source, by reading both through etcd's API. */

import { equalBytes, type KeyText, keyText } from '../../base/bytes.ts'
import { ImportError, START_OVER } from './errors.ts'
import { byModRevision, infoOf, type KeyInfo, type Reader } from './reader.ts'
import { formatKey, type Report } from './report.ts'
import type { Writer } from './writer.ts'

export interface Sides {
  readonly source: Reader
  readonly target: Reader
  readonly writer: Writer
  readonly report: Report
}

/** How often the progress of a comparison is saved. */
const SAVE_AFTER_KEYS = 10_000

/**
 * Compares all keys at Plasma's revision, with their revisions, versions and leases. Values are
 * compared once: a mod revision identifies a value. Throws `Compacted` and `ImportError`.
 */
export async function verifyKeys({ source, target, writer, report }: Sides): Promise<void> {
  await writer.flush()
  const { revision } = writer
  const mismatch = (key: KeyText, problem: string) =>
    new ImportError(
      'mismatch',
      `the copy differs from etcd at revision ${revision}: ${formatKey(key)} ${problem}; ` +
        `etcd may have been restored from a snapshot, or its members may differ; ${START_OVER}`,
    )
  const unverified: KeyInfo[] = []
  const copies = target.keys(revision)
  report.begin('comparing keys', Number(writer.status.keys))
  for await (const original of source.keys(revision)) {
    const copy: KeyInfo | undefined = (await copies.next()).value
    if (copy === undefined || copy.key > original.key)
      throw mismatch(original.key, 'is missing in Plasma')
    if (copy.key < original.key) throw mismatch(copy.key, 'is missing in etcd')
    const field = FIELDS.find((name) => copy[name] !== original[name])
    if (field !== undefined)
      throw mismatch(copy.key, `has ${field} ${copy[field]} instead of ${original[field]}`)
    if (original.modRevision > writer.trustedRevision) unverified.push(original)
    report.add(1)
  }
  const extra: KeyInfo | undefined = (await copies.next()).value
  if (extra !== undefined) throw mismatch(extra.key, 'is missing in etcd')

  report.begin('comparing values', unverified.length)
  let unsaved = 0
  for await (const originals of source.pairs(unverified.sort(byModRevision), revision)) {
    const keys = originals.map(infoOf)
    const copied = await target.read(keys, revision)
    const changed = originals.find(
      ({ value }, i) => !copied[i] || !equalBytes(value, copied[i].value),
    )
    if (changed !== undefined) throw mismatch(keyText(changed.key), 'has another value')
    writer.markVerified((keys.at(-1) as KeyInfo).modRevision - 1)
    report.add(keys.length)
    unsaved += keys.length
    if (unsaved < SAVE_AFTER_KEYS) continue
    unsaved = 0
    await writer.flush()
  }
  writer.markVerified(revision)
  await writer.flush()
}

const FIELDS = ['modRevision', 'createRevision', 'version', 'lease'] as const

/** Describes a difference between Plasma's leases and the source's `ttls`, if there is one. */
export async function compareLeases(
  { target, writer }: Sides,
  ttls: ReadonlyMap<bigint, number>,
): Promise<string | undefined> {
  const copied = await target.leaseTtls([...ttls.keys()])
  for (const [id, ttl] of ttls) {
    if (copied.get(id) !== ttl)
      return `lease ${formatLease(id)} has a TTL of ${ttl} s in etcd, but not in Plasma`
  }
  await writer.refresh()
  if (Number(writer.status.leases) === ttls.size) return undefined
  const extra = [...(await target.leaseIds())].filter((id) => !ttls.has(id)).slice(0, 10)
  return (
    `keys in etcd are attached to leases that do not exist (${extra.map(formatLease).join(', ')}); ` +
    'delete these keys in etcd, or put them again without the lease'
  )
}

/** As etcdctl prints it. */
export const formatLease = (id: bigint): string => id.toString(16).padStart(16, '0')
