/**
 * The list of everything that Plasma can find wrong with a running cluster. `plasma status`,
 * `plasma doctor`, the console, the log and the gauge `plasma_findings` all show these *findings*,
 * so they cannot disagree. Every condition under which Plasma refuses writes has one.
 *
 * A finding is made where its facts are known, and passed to its node's health monitor
 * (`src/actors/health-monitor`). The survey (`src/api/membership/survey.ts`) collects those of all
 * nodes, and adds what only a comparison of the nodes shows.
 */

import { type Infer, list, oneOf, struct, text } from '../../base/schema.ts'

const MAX_TEXT = 600
export const MAX_FINDINGS = 64

export interface Finding extends Infer<typeof finding> {}
const finding = struct({
  /** A key of `CAUSES`. A node of a later release may report others. */
  cause: text(64),
  /**
   * `error` means that something is unavailable, or is about to be. `ok` is only for information.
   */
  severity: oneOf('ok', 'warning', 'error'),
  /** The node that it is about, or a part of the cluster such as `Chainfire`. */
  subject: text(256),
  text: text(MAX_TEXT),
  /** What the operator can do. It is empty if nothing needs to be done. */
  fix: text(MAX_TEXT),
})
export const findings = list(finding, MAX_FINDINGS)

/** The severity and the remedy of each cause. */
export const CAUSES = {
  'node-down': ['error', 'start the node, or run plasma doctor to see why it cannot be reached'],
  'no-leader': ['error', 'start a majority of the voters, and restore the links between them'],
  'group-unavailable': ['error', 'repair the voters that the other findings name'],
  'regions-unavailable': [
    'error',
    'start the nodes that are down; if they are lost, see docs/guides/recovery.md',
  ],
  'follower-behind': [
    'warning',
    'wait until it has caught up; if it does not, check its disk and its links',
  ],
  'disk-full': [
    'error',
    'free some space or enlarge the volume; see docs/guides/troubleshooting.md',
  ],
  'disk-slow': ['warning', 'check the disk, and what else is writing to it'],
  'store-overloaded': ['warning', 'write less, or use a faster disk'],
  'link-down': ['warning', 'run plasma doctor on both nodes'],
  'link-slow': ['warning', 'check the network between the two nodes'],
  'no-code': ['error', "read the node's log, and deploy code that it can load"],
  'component-failed': ['error', "read the node's log, and restart the node"],
  'quota-alarm': [
    'error',
    'delete or compact data, and then clear the alarm; see docs/guides/chainfire.md',
  ],
  'corrupt-alarm': ['error', "replace the member's data; see docs/guides/chainfire.md"],
  importing: ['error', 'end plasma import with --cutover or --abort; see docs/guides/migration.md'],
  'namespace-full': ['warning', "delete data, or raise the namespace's quota"],
  'policy-stale': ['error', "restore the node's links to a majority of the voters"],
  'audit-full': ['error', 'free disk space, or set audit.whenFull to drop-allows'],
  'effects-paused': [
    'warning',
    'if that is no longer intended, see plasma effect list, and run plasma effect resume',
  ],
  'collection-stalled': ['warning', 'see docs/guides/troubleshooting.md'],
  certificate: ['warning', 'renew it with plasma cert renew, or at your CA'],
  'certificate-invalid': ['error', 'renew it with plasma cert renew, or at your CA'],
  'certificate-refused': ['warning', 'correct the files before the node restarts'],
  'several-cas': ['ok', ''],
  'one-ca': ['ok', ''],
  'different-cas': [
    'warning',
    'finish the replacement of the CA on every node; see docs/guides/certificates.md',
  ],
  'backup-old': ['warning', "read the node's log for the reason"],
  'backup-failed': ['warning', 'the node tries again by itself'],
  'backup-not-deleted': [
    'warning',
    "see the node's log for the reason; to keep a backup for good, rename it",
  ],
  backup: ['ok', ''],
  'no-sync': ['warning', 'remove unsafe.noSync from the config, unless the data may be lost'],
} as const satisfies Record<string, readonly [Finding['severity'], string]>
export type Cause = keyof typeof CAUSES

/**
 * Makes a finding. `text` is a clause such as "its disk is full", and `fix` replaces the usual
 * remedy.
 */
export function findingOf(cause: Cause, subject: string, text: string, fix?: string): Finding {
  const [severity, usualFix] = CAUSES[cause]
  return { cause, severity, subject, text: shorten(text), fix: shorten(fix ?? usualFix) }
}

const shorten = (text: string): string =>
  text.length <= MAX_TEXT ? text : `${text.slice(0, MAX_TEXT - 1)}…`

const RANKS = { error: 0, warning: 1, ok: 2 } as const

/** Two findings with the same key are about the same problem, although their texts may differ. */
export const keyOf = ({ cause, subject }: Finding): string => `${cause} ${subject}`

/**
 * Returns each problem once, the worst first. Several nodes may report the same one, such as an
 * alarm of Chainfire.
 */
export function mergeFindings(all: readonly Finding[]): Finding[] {
  const distinct = [...Map.groupBy(all, keyOf).values()].map(([first]) => first as Finding)
  return distinct.sort(
    (a, b) => RANKS[a.severity] - RANKS[b.severity] || (keyOf(a) < keyOf(b) ? -1 : 1),
  )
}

/**
 * Like `mergeFindings`, for the findings of several nodes. A node that trusts one CA cannot tell
 * whether it has finished a replacement of the CA, or has missed it. So it always reports that CA,
 * and this keeps the report only if the nodes differ.
 */
export function mergeAcrossNodes(all: readonly Finding[]): Finding[] {
  const ofOneCa = mergeFindings(all).filter(({ cause }) => cause === 'one-ca')
  if (new Set(ofOneCa.map(({ text }) => text)).size > 1) {
    const text = 'the nodes trust different CAs, so each refuses some clients that another admits'
    return mergeFindings([...all, findingOf('different-cas', 'certificates', text)])
  }
  const isReplacing = all.some(({ cause }) => cause === 'several-cas')
  return mergeFindings(all.filter(({ cause }) => isReplacing || cause !== 'one-ca'))
}
