/** Node processes that consist only of `PeerAdmission`, and handshakes between them. */

import { VERSIONS } from '../../../src/base/versions.ts'
import { type Decision, PeerAdmission } from '../../../src/core/membership/admission.ts'
import type { NodeStart } from '../../../src/core/membership/identity.ts'
import type { Roster } from '../../../src/core/membership/roster.ts'
import type { RosterCache } from '../../../src/core/membership/roster-cache.ts'

export const MEMBERS = ['n1', 'n2', 'n3']

interface Disk {
  readonly key: string
  roster?: Roster
  provisional?: RosterCache['provisional']
  starts: string[]
  lastStarts: readonly NodeStart[]
}

interface Setup {
  readonly disk?: Disk
  readonly members?: readonly string[]
  /** `cluster.nodes`, if it was edited after the bootstrap. */
  readonly configured?: readonly string[]
  readonly access?: string
  readonly address?: string
  readonly rejoin?: boolean
  readonly restored?: boolean
  readonly maxVersion?: number
}

let counter = 0

export class Process {
  readonly name: string
  readonly disk: Disk
  readonly admission: PeerAdmission
  exit: string | undefined

  constructor(name: string, setup: Setup = {}) {
    const { members = MEMBERS, access = 'iam', address = name, rejoin = false } = setup
    const disk = setup.disk ?? { key: `key${++counter}`, starts: [], lastStarts: [] }
    const start = `start${++counter}`
    disk.starts.push(start)
    this.name = name
    this.disk = disk
    this.admission = new PeerAdmission({
      versions: { ...VERSIONS, max: setup.maxVersion ?? VERSIONS.max },
      self: { name, key: disk.key, start, address },
      incarnation: `disk-${disk.key}`,
      isBootstrapNode: address === name,
      config: { members, settings: [['access', access]] },
      configuredMembers: setup.configured ?? members,
      cache: disk.roster && { roster: disk.roster, provisional: disk.provisional },
      rejoin,
      restored: setup.restored ?? false,
      isMissingStart: (start) => !disk.starts.includes(start),
      lastStarts: disk.lastStarts,
      proposedId: `id-${start}`,
      saveCache: ({ roster, provisional }) => Object.assign(disk, { roster, provisional }),
      saveLastStarts: (lastStarts) => Object.assign(disk, { lastStarts }),
    })
  }
}

export function start(name: string, setup: Setup = {}): Process {
  const process = new Process(name, setup)
  process.admission.run()
  return process
}

/** Runs one handshake. Returns whether a link was established. */
export function handshake(a: Process, b: Process, nowMs = 0): boolean {
  if (a.exit !== undefined || b.exit !== undefined) return false
  const [profileA, profileB] = [a.admission.profile(nowMs), b.admission.profile(nowMs)]
  const accepts = (process: Process, decision: Decision): boolean => {
    if (decision.type === 'exit') process.exit = decision.reason
    return decision.type === 'accept'
  }
  const decisions = [
    accepts(a, a.admission.admit(profileB, nowMs)),
    accepts(b, b.admission.admit(profileA, nowMs)),
  ]
  if (decisions.includes(false)) return false
  a.admission.linkUp(profileB, nowMs)
  b.admission.linkUp(profileA, nowMs)
  return true
}

/** Runs a handshake between every pair of nodes once per second. */
export function handshakeAll(processes: readonly Process[], fromMs = 0, seconds = 8): void {
  for (let nowMs = fromMs; nowMs < fromMs + seconds * 1000; nowMs += 1000) {
    for (const [i, a] of processes.entries()) {
      for (const b of processes.slice(i + 1)) handshake(a, b, nowMs)
    }
  }
}

export const linksOf = ({ admission }: Process): string[] =>
  admission
    .profile(0)
    .linked.map(({ address }) => address)
    .sort()

export function bootstrapCluster(): [Process, Process, Process] {
  const nodes = MEMBERS.map((name) => start(name)) as [Process, Process, Process]
  handshakeAll(nodes)
  return nodes
}

export function stop(process: Process, peers: readonly Process[]): void {
  for (const { admission } of peers) admission.linkDown(process.name, 0)
}
