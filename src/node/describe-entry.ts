/** What a log entry does, in lines for an operator. It shows keys but never values, which may be secrets. */

import { commandIn, commandsOf, noteOf } from '../actors/chainfire/command.ts'
import { decodeRegionEntry } from '../actors/flaredb/region/log-entry.ts'
import type { Bytes } from '../base/bytes.ts'
import type { Command, RequestOp } from '../core/chainfire/kv/types.ts'
import type { RegionWrite } from '../core/flaredb/region/rows.ts'
import { formatKey } from '../storage/record.ts'

const MAX_LINES = 200
const MAX_KEY_BYTES = 100

/** `data` is that of a data entry, of a FlareDB region or else of a key-value group. Never throws. */
export function describeEntry(data: Bytes, isRegion: boolean): string[] {
  try {
    const lines = isRegion ? regionLines(data) : groupLines(data)
    const more = lines.length - MAX_LINES
    return more > 0 ? [...lines.slice(0, MAX_LINES), `and ${more} more lines`] : lines
  } catch (error) {
    return [`cannot be decoded: ${error}`]
  }
}

function groupLines(data: Bytes): string[] {
  const note = noteOf(data)
  if (note !== undefined) return [`announce member ${note.peer} on node ${note.node}`]
  return commandsOf(commandIn(data)).flatMap(commandLines)
}

function commandLines(command: Command | RequestOp): string[] {
  switch (command.op) {
    case 'put':
      return [`put ${shown(command.request.key)}`]
    case 'range':
    case 'delete-range': {
      const { key, rangeEnd } = command.request
      return [`${command.op} ${shown(key)}${rangeEnd.length > 0 ? ` to ${shown(rangeEnd)}` : ''}`]
    }
    case 'txn':
      return (['success', 'failure'] as const).flatMap((branch) => {
        const lines = command.request[branch].flatMap(commandLines).map((line) => `  ${line}`)
        return lines.length === 0 && branch === 'failure' ? [] : [`txn, on ${branch}:`, ...lines]
      })
    case 'compact':
      return [`compact to revision ${command.revision}`]
    default:
      return ['id' in command ? `${command.op} ${command.id}` : command.op]
  }
}

function regionLines(data: Bytes): string[] {
  const entry = decodeRegionEntry(data)
  if (entry.type !== 'data') return [entry.type]
  return entry.writes.map(writeLine)
}

function writeLine(write: RegionWrite): string {
  switch (write.row) {
    case 'version':
      return `${write.version.kind} ${shown(write.version.key)}`
    case 'lock':
      return `lock ${shown(write.lock.key)}`
    case 'carried':
      return `convert ${shown(write.carried.key)}`
    default:
      return `${write.row} ${shown(write.key)}`
  }
}

const shown = (key: Bytes): string =>
  formatKey(key.subarray(0, MAX_KEY_BYTES)) + (key.length > MAX_KEY_BYTES ? '...' : '')
