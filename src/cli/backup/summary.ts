/** Prints what a backup contains. */

import type { BackupSummary } from '../../node/backup/file.ts'
import { dateOf, formatSize, formatTable, jsonOf } from '../output.ts'

const COLUMNS = [
  'section',
  'as of',
  ['keys', 'right'],
  ['leases', 'right'],
  ['size', 'right'],
] as const
const ONE_REPLICA = "one replica's copy"

/** The manifest as one line of JSON, or as a table. */
export function formatSummary(file: string, summary: BackupSummary, json: boolean): string {
  return json ? jsonOf(summaryObject(file, summary)) : summaryText(file, summary)
}

function summaryObject(file: string, { header, manifest, bytes, sha256 }: BackupSummary): object {
  const { createdMs, settings, ...origin } = header
  return {
    file,
    bytes,
    sha256,
    created: new Date(createdMs).toJSON(),
    ...origin,
    settings: Object.fromEntries(settings),
    ...manifest,
    namespaces: manifest.namespaces.map((namespace) => ({
      ...namespace,
      consistency: namespace.mode === 'strong' ? 'timestamp' : 'one-replica',
    })),
  }
}

function summaryText(file: string, { header, manifest, bytes, sha256 }: BackupSummary): string {
  const { groups, namespaces, timestamp = 0n } = manifest
  const rows = groups.map(({ name, revision, keys, leases, bytes }) => [
    name,
    `revision ${revision}`,
    keys,
    leases,
    formatSize(bytes),
  ])
  for (const { name, mode, keys, bytes } of namespaces) {
    const asOf = mode === 'strong' ? dateOf(timestamp) : ONE_REPLICA
    rows.push([`flare/${name}`, asOf, keys, '', formatSize(bytes)])
  }
  const lines = [
    `${file}: verified, ${formatSize(bytes)}, SHA-256 ${sha256}`,
    `cluster ${header.clusterName} (${header.clusterId}), taken on ${header.node} at ${new Date(header.createdMs).toJSON()} by Plasma ${header.plasmaVersion}`,
    formatTable(COLUMNS, rows),
  ]
  if (namespaces.some(({ mode }) => mode === 'eventual')) {
    lines.push(`An eventual namespace is ${ONE_REPLICA}, which may lack recent writes.`)
  }
  return lines.join('\n')
}
