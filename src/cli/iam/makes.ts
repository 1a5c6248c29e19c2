/**
 * For each record kind: its command-line options, its defaults, and how the options change a
 * record.
 */

import type { Command } from 'commander'
import { parsePrincipal } from '../../config/policy-file.ts'
import {
  homeOf,
  type PolicyRecord,
  type RecordKind,
  type RecordTypes,
} from '../../core/iam/policy/records.ts'
import { NodeRefused } from '../../node/refused.ts'
import { collect } from '../collect.ts'

export interface RecordFlags {
  readonly title?: string
  readonly resource?: readonly string[]
  readonly member?: readonly string[]
  readonly allow?: readonly string[]
  readonly forbid?: readonly string[]
  readonly only?: readonly string[]
  readonly on?: readonly string[]
}

interface Make<K extends RecordKind> {
  options(command: Command): Command
  plain(id: string): RecordTypes[K]
  /** The fields that the given flags set. */
  said(flags: RecordFlags, before: RecordTypes[K]): Partial<RecordTypes[K]>
}

type MadeKind = Exclude<RecordKind, 'binding'>

const titled = (command: Command): Command => command.option('--title <text>', 'display name')
const titleIn = ({ title }: RecordFlags) => (title === undefined ? {} : { title })

const org: Make<'org'> = {
  options: titled,
  plain: (id) => ({ id, title: '' }),
  said: titleIn,
}

const account: Make<'user'> = {
  options: titled,
  plain: (id) => ({ id, title: '', disabled: false, deleted: false }),
  said: titleIn,
}

const project: Make<'project'> = {
  options: (command) =>
    titled(command).option(
      '--resource <pattern>',
      'resources that the project owns, such as key/shop/* (repeatable)',
      collect,
    ),
  plain: (id) => ({ id, title: '', resources: [] }),
  said: (flags) => ({ ...titleIn(flags), ...(flags.resource && { resources: flags.resource }) }),
}

const group: Make<'group'> = {
  options: (command) =>
    titled(command).option(
      '--member <principal>',
      'group member, such as user/ada (repeatable)',
      collect,
    ),
  plain: (id) => ({ id, title: '', members: [], deleted: false }),
  said: (flags) => ({
    ...titleIn(flags),
    ...(flags.member && { members: flags.member.map(parsePrincipal) }),
  }),
}

const ON = 'resource pattern, such as key/app/* (repeatable; default: all)'

const role: Make<'role'> = {
  options: (command) =>
    titled(command)
      .option('--allow <action>', 'action pattern, such as chainfire:kv:* (repeatable)', collect)
      .option('--on <resource>', ON, collect),
  plain: (id) => ({ id, title: '', permissions: [] }),
  said: (flags, { permissions }) => ({
    ...titleIn(flags),
    ...((flags.allow ?? flags.on) && {
      permissions: [
        {
          actions: flags.allow ?? permissions[0]?.actions ?? [],
          resources: flags.on ?? permissions[0]?.resources ?? ['*'],
        },
      ],
    }),
  }),
}

const guardrail: Make<'guardrail'> = {
  options: (command) =>
    command
      .option(
        '--forbid <action>',
        'action pattern to forbid, such as flare:* (repeatable)',
        collect,
      )
      .option('--only <action>', 'forbid all actions except this pattern (repeatable)', collect)
      .option('--on <resource>', ON, collect),
  plain: (id) => ({ id, kind: 'deny', scope: homeOf(id), permissions: [] }),
  said: ({ forbid, only, on: resources = ['*'] }) => {
    if (forbid !== undefined && only !== undefined)
      throw new NodeRefused('--forbid and --only are mutually exclusive; create two guardrails')
    const actions = forbid ?? only
    if (actions === undefined) return {}
    return { kind: only ? 'ceiling' : 'deny', permissions: [{ actions, resources }] }
  },
}

/** Bindings are created by `bind`. */
export const MAKES: { readonly [K in MadeKind]: Make<K> } = {
  org,
  project,
  user: account,
  'service-account': account,
  group,
  role,
  guardrail,
}

export const isMade = (kind: RecordKind): kind is MadeKind => Object.hasOwn(MAKES, kind)

export function recordBy(of: MadeKind, id: string, flags: RecordFlags, before?: object) {
  const make = MAKES[of] as unknown as Make<'org'>
  const from = (before ?? make.plain(id)) as RecordTypes['org']
  return { of, record: { ...from, ...make.said(flags, from) } } as PolicyRecord
}
