/**
 * `plasma iam org|project|user|sa|group|role|binding|guardrail`: lists and edits policy records.
 */

import type { Command } from 'commander'
import type { Kept } from '../../client/iam.ts'
import { parsePrincipal } from '../../config/policy-file.ts'
import type {
  AccountRecord,
  GroupRecord,
  PolicyRecord,
  RecordKind,
} from '../../core/iam/policy/records.ts'
import type { Permission } from '../../core/iam/types.ts'
import {
  asSomebody,
  type ChangeFlags,
  type IamSession,
  withChangeFlags,
  withClusterFlags,
} from './cluster.ts'
import { isMade, MAKES, type RecordFlags, recordBy } from './makes.ts'

interface ListFlags extends ChangeFlags {
  readonly within?: string
}

/** Record kinds by subcommand name. */
const KINDS: Readonly<Record<string, RecordKind>> = {
  org: 'org',
  project: 'project',
  user: 'user',
  sa: 'service-account',
  group: 'group',
  role: 'role',
  binding: 'binding',
  guardrail: 'guardrail',
}

type Add = (text: string, description: string) => Command

export function addRecordCommands(iam: Command): void {
  for (const [word, kind] of Object.entries(KINDS)) {
    const group = iam.command(word).description(`Manage ${kind}s`)
    const see: Add = (text, description) =>
      withClusterFlags(group.command(text).description(description))
    const change: Add = (text, description) => withChangeFlags(see(text, description))
    see('ls', `List ${kind}s`)
      .option('--within <scope>', 'limit to an org or project, such as acme/shop')
      .action(asSomebody((session, flags) => list(session, flags, kind)))
    see('show <id>', `Show the given ${kind}`).action(
      asSomebody((session, _, id) => show(session, kind, id ?? '')),
    )
    change('rm <id>', `Delete the given ${kind}`).action(
      asSomebody<ChangeFlags>(({ client }, { reason }, id = '') =>
        client.iam.because(reason).remove(kind, id),
      ),
    )
    addMaking(kind, word, change)
    if (kind === 'group') addMembers(change)
    if (kind === 'user' || kind === 'service-account') addLetting(kind, change)
  }
}

function addMaking(kind: RecordKind, word: string, change: Add): void {
  if (!isMade(kind)) return
  const { options } = MAKES[kind]
  options(
    change(
      'create <id>',
      `Create a new ${kind}; the id starts with its org or project, such as acme/${word}-1`,
    ),
  ).action(
    asSomebody<ChangeFlags & RecordFlags>(async ({ client, out }, flags, id = '') => {
      const [made] = await client.iam.because(flags.reason).create(recordBy(kind, id, flags))
      if (made !== undefined && out.json) out.line(plain(made))
    }),
  )
  options(change('set <id>', 'Update the specified fields')).action(
    asSomebody<ChangeFlags & RecordFlags>((session, flags, id = '') =>
      rewrite(session, flags, kind, id, ({ record }) => recordBy(kind, id, flags, record).record),
    ),
  )
}

function addMembers(change: Add): void {
  const named = (names: unknown) => [names].flat().map((name) => parsePrincipal(String(name)))
  change('add <id> <principal...>', 'Add members to a group').action(
    asSomebody<ChangeFlags>((session, flags, id = '', names) =>
      rewrite(session, flags, 'group', id, ({ record }) => {
        const { members } = record as GroupRecord
        const more = named(names).filter((each) => !members.some(isSame(each)))
        return { ...record, members: [...members, ...more] }
      }),
    ),
  )
  change('drop <id> <principal...>', 'Remove members from a group').action(
    asSomebody<ChangeFlags>((session, flags, id = '', names) =>
      rewrite(session, flags, 'group', id, ({ record }) => {
        const gone = named(names)
        const { members } = record as GroupRecord
        return { ...record, members: members.filter((each) => !gone.some(isSame(each))) }
      }),
    ),
  )
}

const isSame =
  (one: GroupRecord['members'][number]) =>
  ({ kind, id }: GroupRecord['members'][number]): boolean =>
    kind === one.kind && id === one.id

function addLetting(kind: 'user' | 'service-account', change: Add): void {
  const add = (word: string, description: string, disabled: boolean): void => {
    change(`${word} <id>`, description).action(
      asSomebody<ChangeFlags>((session, flags, id = '') =>
        rewrite(session, flags, kind, id, ({ record }) => ({
          ...(record as AccountRecord),
          disabled,
        })),
      ),
    )
  }
  add('disable', 'Disable an account and revoke its tokens', true)
  add('enable', 'Enable a disabled account', false)
}

/** Read-modify-write. Fails if the record changed concurrently. */
async function rewrite(
  { client, out }: IamSession,
  { reason }: ChangeFlags,
  of: RecordKind,
  id: string,
  into: (before: PolicyRecord) => PolicyRecord['record'],
): Promise<void> {
  const { record, revision } = await client.iam.record(of, id)
  const changed = { of, record: into(record) } as PolicyRecord
  const now = await client.iam.because(reason).update({ record: changed, revision })
  if (out.json) out.line(plain(now))
}

async function list(
  { client, out }: IamSession,
  { within = '' }: ListFlags,
  kind: RecordKind,
): Promise<void> {
  const found: Kept[] = []
  for await (const kept of client.iam.records(kind, within)) found.push(kept)
  const columns = [
    ['id', 'left'],
    ['description', 'left'],
  ] as const
  if (out.json) for (const kept of found) out.line(plain(kept))
  else
    out.table(
      columns,
      found.map(({ record }) => [record.record.id, wordsOf(record)]),
    )
}

const plain = ({ record, revision }: Kept): object => ({ ...record.record, revision })

async function show({ client, out }: IamSession, kind: RecordKind, id: string): Promise<void> {
  const kept = plain(await client.iam.record(kind, id))
  if (out.json) out.line(kept)
  else console.log(JSON.stringify(kept, null, 2))
}

function wordsOf({ of, record }: PolicyRecord): string {
  switch (of) {
    case 'binding': {
      const { kind, id } = record.principal
      return `${record.effect} ${kind}/${id} ${record.role} at ${placeOf(record.scope)}`
    }
    case 'group': {
      const members = record.members.map(({ kind, id }) => `${kind}/${id}`)
      const few =
        members.length > 3 ? [...members.slice(0, 3), `${members.length - 3} more`] : members
      return joined(record.title, record.deleted ? '(deleted)' : few.join(', '))
    }
    case 'project':
      return joined(record.title, ...record.resources)
    case 'guardrail': {
      const what = record.kind === 'deny' ? 'deny' : 'allow only'
      return `${what} ${actionsOf(record.permissions)} at ${placeOf(record.scope)}`
    }
    case 'user':
    case 'service-account':
      return joined(
        record.title,
        record.deleted ? '(deleted)' : record.disabled ? '(disabled)' : '',
      )
    case 'role':
      return record.title || actionsOf(record.permissions)
    default:
      return record.title
  }
}

const joined = (...words: readonly string[]): string =>
  words.filter((each) => each !== '').join(' ')

const actionsOf = (permissions: readonly Permission[]): string =>
  permissions.flatMap(({ actions }) => actions).join(' ')

const placeOf = ({ org, project }: { readonly org?: string; readonly project?: string }): string =>
  [org, project].filter((each) => each !== undefined).join('/') || 'system'
