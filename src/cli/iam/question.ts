/** What a question of `plasma iam` says besides principal, action and resource: where that lies, and what is known. */

import type { Command } from 'commander'
import { afterPrefix } from '../../core/iam/pattern.ts'
import type { RequestContext, ResourceRef, Scalar } from '../../core/iam/types.ts'
import { idOf, writtenId } from '../../core/iam/written-id.ts'
import { NodeRefused } from '../../node/refused.ts'
import { parseTime } from '../time.ts'

export interface QuestionFlags {
  readonly policy?: string
  readonly prefix?: boolean
  readonly end?: string
  readonly org?: string
  readonly project?: string
  readonly owner?: string
  readonly label?: readonly string[]
  readonly attribute?: readonly string[]
  readonly ip?: string
  readonly at?: string
  readonly json?: boolean
}

const collect = (value: string, before: readonly string[] = []): readonly string[] => [
  ...before,
  value,
]

export function withQuestionFlags(command: Command): Command {
  return command
    .option('-p, --policy <file>', "a policy in YAML, instead of the cluster's")
    .option('--prefix', 'ask about all whose ids begin like that of the resource, as a range')
    .option('--end <id>', 'ask about all from the resource up to this id; "" for no end')
    .option('--org <org>', 'the org that the resource lies in')
    .option('--project <project>', 'the project of that org')
    .option('--owner <id>', 'whose the resource is')
    .option('--label <name=value>', 'a label of the resource; may be repeated', collect)
    .option('--attribute <name=value>', 'an attribute of the request; may be repeated', collect)
    .option('--ip <address>', 'where the request comes from')
    .option('--at <time>', 'when, like 2026-11-24T12:00Z; now without')
}

/** `vm/web-1`; an id may hold slashes. */
export function resourceOf(text: string, flags: QuestionFlags): ResourceRef {
  const slash = text.indexOf('/')
  const [kind, id] = [text.slice(0, Math.max(0, slash)), text.slice(slash + 1)]
  const end = flags.prefix === true ? endOf(kind, id) : flags.end
  if (kind === '' || (id === '' && end === undefined)) {
    throw new NodeRefused(`${text} is no resource; write its kind and its id, like vm/web-1`)
  }
  const { org, project, owner, label = [] } = flags
  if (project !== undefined && org === undefined) {
    throw new NodeRefused('--project needs the --org that it is of')
  }
  return {
    kind,
    id,
    ...(end !== undefined && { end }),
    ...(org !== undefined && { org }),
    ...(project !== undefined && { project }),
    ...(owner !== undefined && { owner }),
    labels: Object.fromEntries(label.map(pairOf)),
  }
}

/** Behind all ids that begin so. */
const endOf = (kind: string, id: string): string =>
  writtenId(kind, afterPrefix(kind, idOf(kind, id)) ?? '')

export function contextOf({ ip, at, attribute = [] }: QuestionFlags): RequestContext {
  const nowMs = at === undefined ? Date.now() : parseTime(at)
  if (Number.isNaN(nowMs)) throw new NodeRefused(`--at ${at} is no time; write 2026-11-24T12:00Z`)
  const attributes = Object.fromEntries(
    attribute.map(pairOf).map(([name, value]): [string, Scalar] => [name, scalarOf(value)]),
  )
  return { nowMs, attributes, ...(ip !== undefined && { sourceIp: ip }) }
}

function pairOf(text: string): [string, string] {
  const at = text.indexOf('=')
  if (at < 1) throw new NodeRefused(`${text} is no pair; write name=value`)
  return [text.slice(0, at), text.slice(at + 1)]
}

function scalarOf(text: string): Scalar {
  if (text === 'true' || text === 'false') return text === 'true'
  const number = Number(text)
  // `007`, `0x10` and long ids stay text: as numbers they would be other values.
  const isNumber = /^-?(0|[1-9]\d*)(\.\d+)?$/.test(text)
  return isNumber && Math.abs(number) <= Number.MAX_SAFE_INTEGER ? number : text
}
