/** Formats effects and messages for scenario output, one line each. */

import type { Configuration, Entry, RaftEffect, RaftMessage } from '../../../src/core/raft/types.ts'
import type { Packet } from './peer.ts'

const text = new TextDecoder()

/** Returns undefined for `send`, which is shown on delivery instead. */
export function describeEffect(effect: RaftEffect): string | undefined {
  switch (effect.type) {
    case 'persist':
      return `persists ${describePersist(effect)}`
    case 'apply':
      return `applies ${describeEntries(effect.entries)}`
    case 'read-state':
      return `may serve read ${effect.token} at index ${effect.index}`
    case 'read-rejected':
      return `rejects read ${effect.token}`
    case 'fetch-log':
      return `fetches entries ${effect.from} to ${effect.to}`
    case 'send-snapshot':
      return `streams a snapshot to ${effect.to}, at least at ${effect.atLeastIndex}`
    case 'install-snapshot':
      return `installs the snapshot at ${effect.snapshot.index}`
    case 'snapshot-unused':
      return `drops the snapshot at ${effect.snapshot.index}`
    case 'compact-log':
      return `compacts its log up to ${effect.base.index}`
    case 'role-change':
      return `is ${effect.role} in term ${effect.term}, leader ${effect.leader ?? 'unknown'}`
    case 'config-changed':
      return describeChange(effect)
    case 'quiesce':
      return 'quiesces'
    case 'wake':
      return 'wakes'
    case 'mark':
      return `marks ${effect.name}`
    case 'send':
      return undefined
  }
}

function describePersist(effect: Extract<RaftEffect, { type: 'persist' }>): string {
  const { hardState, truncate, entries } = effect
  const parts: string[] = []
  if (hardState) {
    parts.push(`term ${hardState.term} vote ${hardState.vote ?? '-'} commit ${hardState.commit}`)
  }
  if (truncate) parts.push(`truncates from ${truncate}`)
  if (entries.length > 0) parts.push(describeEntries(entries))
  return parts.join(', ')
}

function describeChange(effect: Extract<RaftEffect, { type: 'config-changed' }>): string {
  const state = effect.committed ? 'committed' : 'uncommitted'
  return `has ${describeConfiguration(effect.configuration)} from ${effect.index} (${state})`
}

export function describeConfiguration(configuration: Configuration): string {
  const { voters, outgoing, learners, autoLeave } = configuration
  const parts = [`voters ${voters.join(' ') || 'none'}`]
  if (outgoing.length > 0) parts.push(`outgoing ${outgoing.join(' ')}${autoLeave ? ' auto' : ''}`)
  if (learners.length > 0) parts.push(`learners ${learners.join(' ')}`)
  return parts.join('; ')
}

function describeEntries(entries: readonly Entry[]): string {
  if (entries.length === 0) return 'nothing'
  return entries
    .map(({ term, index, kind, data }) => {
      const content = kind === 'data' ? text.decode(data) : kind
      return `${index}/${term}:${content}`
    })
    .join(' ')
}

export function describePacket(packet: Packet): string {
  if (packet.type === 'message') return describeMessage(packet.message)
  const { from, to, term, snapshot } = packet
  const { index, configuration } = snapshot.meta
  return `${from} → ${to} snapshot at ${index} of term ${term}, ${describeConfiguration(configuration)}`
}

function describeMessage(message: RaftMessage): string {
  const { from, to, term, kind } = message
  return `${from} → ${to} ${kind} (term ${term}) ${describeBody(message)}`.trimEnd()
}

function describeBody(message: RaftMessage): string {
  switch (message.kind) {
    case 'pre-vote':
      return `log ends ${message.lastIndex}/${message.lastTerm}`
    case 'vote': {
      const { lastIndex, lastTerm, transfer } = message
      return `log ends ${lastIndex}/${lastTerm}${transfer ? ', transfer' : ''}`
    }
    case 'pre-vote-response':
    case 'vote-response':
      return message.granted ? 'yes' : 'no'
    case 'append': {
      const { prevIndex, prevTerm, commit, entries } = message
      return `after ${prevIndex}/${prevTerm} ${describeEntries(entries)}, commit ${commit}`
    }
    case 'append-response': {
      const { accepted, index, hintIndex, hintTerm } = message
      return accepted ? `has ${index}` : `not after ${index}, try ${hintIndex}/${hintTerm}`
    }
    case 'commit':
      return `commit ${message.commit}`
    case 'heartbeat': {
      const { commit, round, quiesce } = message
      return `commit ${commit}, round ${round}${quiesce ? ', quiesce' : ''}`
    }
    case 'heartbeat-response':
      return `round ${message.round}`
    case 'read-index':
      return ''
    case 'read-index-response':
      return `index ${message.index}`
    case 'log-lost':
    case 'timeout-now':
      return ''
  }
}
