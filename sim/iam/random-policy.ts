/** Generates policy changes and requests from few names, so that rules overlap. Some are malformed. */

import type { ChangeAuthor } from '../../src/api/iam/state/policy-cache.ts'
import type { Operation } from '../../src/core/iam/policy/change.ts'
import type { PolicyRecord, RecordKind } from '../../src/core/iam/policy/records.ts'
import type { PolicyStore } from '../../src/core/iam/policy/store.ts'
import type {
  AuthorizationRequest,
  Condition,
  Permission,
  PrincipalRef,
  ResourceRef,
  Scope,
} from '../../src/core/iam/types.ts'
import type { RandomStream } from '../engine/world/random.ts'
import type { KeyRequest } from './checkers/credentials.ts'
import { scopeOf } from './checkers/policy-records.ts'

const user = (id: string) => ({ kind: 'user', id }) as const
export const ROOT = user('root')
const ACCOUNTS = [
  ROOT,
  user('ada'),
  user('red/bob'),
  user('blue/cy'),
  { kind: 'service-account', id: 'red/web/ci' },
] as const
const GROUPS = ['staff', 'red/ops', 'red/web/devs', 'spare'].map(
  (id) => ({ kind: 'group', id }) as const,
)
const ROLES = ['viewer', 'editor', 'red/custom', 'red/web/custom']
const BUILT_IN = ['SystemAdmin', 'SecurityAdmin', 'OrgAdmin', 'OrgAuditor']
const PROJECTS = ['red/web', 'red/db', 'blue/web']
const PREFIXES = ['', 'red/', 'red/', 'red/web/', 'red/web/', 'blue/', 'blue/web/']

const ACTIONS = [
  'compute:vm:start',
  'compute:vm:stop',
  'store:key_2:get',
  'iam:binding:delete',
  'iam:guardrail:delete',
]
const ACTION_PATTERNS = [
  ...ACTIONS,
  '*',
  '*',
  'compute:*',
  'store:*:*',
  '*:vm:start',
  'iam:*',
  'iam:guardrail:*',
  'iam:role:bind',
]
const OWNED = ['key/a/*', 'key/b/*', 'key/c', 'key/a/1*']
const RESOURCE_PATTERNS = [
  ...OWNED,
  '*',
  '*',
  '*',
  '*',
  '*',
  'vm/*',
  'vm/a*',
  'vm/a',
  'key/*',
  'key/a*',
  'binding/*',
]
const KEYS = ['a', 'a/', 'a/1', 'a/2', 'a0', 'b/', 'b/1', 'b0', 'c', 'z']
const ADDRESSES = ['10.1.2.3', '192.168.0.1', 'fd00::1', 'unknown']

export const INITIAL_RECORDS: readonly PolicyRecord[] = [
  ...['red', 'blue'].map((id) => ({ of: 'org', record: { id, title: '' } }) as const),
  ...PROJECTS.map(
    (id, i) =>
      ({ of: 'project', record: { id, title: '', resources: OWNED.slice(i, i + 1) } }) as const,
  ),
  ...ACCOUNTS.map(({ kind, id }) => ({
    of: kind,
    record: { id, title: '', disabled: false, deleted: false },
  })),
  ...GROUPS.map(
    ({ id }, i) =>
      ({
        of: 'group',
        record: { id, title: '', deleted: false, members: ACCOUNTS.slice(i + 1, i + 3) },
      }) as const,
  ),
  ...ROLES.map(
    (id, i) =>
      ({
        of: 'role',
        record: {
          id,
          title: '',
          permissions: [{ actions: [ACTION_PATTERNS[i + 6] as string], resources: ['*'] }],
        },
      }) as const,
  ),
  ...(
    [
      ['root', ROOT, 'SystemAdmin'],
      ['red/admin', user('ada'), 'OrgAdmin'],
      ['red/web/admin', user('red/bob'), 'OrgAdmin'],
      ['red/b1', user('red/web/ci'), 'editor'],
      ['b1', user('blue/cy'), 'viewer'],
    ] as const
  ).map(([id, { id: name }, role]) => {
    const principal = ACCOUNTS.find((each) => each.id === name) as PrincipalRef
    return {
      of: 'binding',
      record: { id, principal, role, scope: scopeOf(id), effect: 'allow' },
    } as const
  }),
]

export class RandomPolicy {
  readonly #random: RandomStream
  readonly #nowMs: number

  constructor(random: RandomStream, nowMs: number) {
    this.#random = random
    this.#nowMs = nowMs
  }

  author(): ChangeAuthor | undefined {
    if (this.#oneIn(10)) return undefined
    const ceiling = this.#oneIn(10) ? [this.#permission(false)] : undefined
    const sourceIp = this.#oneIn(2) ? this.#random.pick(ADDRESSES) : undefined
    return { principal: this.#oneIn(4) ? ROOT : this.#random.pick(ACCOUNTS), ceiling, sourceIp }
  }

  /** An API key that `author` wants to create, and the credential that it presents. */
  key(author: ChangeAuthor): Pick<KeyRequest, 'key' | 'presented'> {
    const random = this.#random
    const principal = this.#oneIn(2) ? author.principal : random.pick(ACCOUNTS)
    const entry = () =>
      `${random.pick(ACTION_PATTERNS)}${random.pick(['', `@${random.pick(RESOURCE_PATTERNS)}`])}`
    const [soon, later] = [this.#nowMs + 1000, this.#nowMs + 2000]
    return {
      key: {
        principal,
        scope: this.#some(0, 2, entry).join(' '),
        expiresMs: random.pick([0, soon, later]),
      },
      presented: {
        untilMs: random.pick([soon, Number.POSITIVE_INFINITY]),
        isRenewable: this.#oneIn(2),
      },
    }
  }

  /** Mostly fits the records that exist. */
  operation(records: PolicyStore): Operation {
    const record = this.#record()
    const { id } = record.record
    const entry = records.entry(record.of, id)
    if ((entry === undefined) !== this.#oneIn(15)) return { type: 'create', record }
    const revision = this.#random.pick([0, 0, 0, entry?.revision ?? 0, this.#oneIn(4) ? 1 : 0])
    const isDelete = this.#oneIn(record.of === 'guardrail' ? 2 : 4)
    return isDelete
      ? { type: 'delete', of: record.of, id, revision }
      : { type: 'update', record, revision }
  }

  /** A key comes without its project. */
  request(): AuthorizationRequest {
    const random = this.#random
    return {
      principal: this.#oneIn(30) ? user('unknown') : random.pick(ACCOUNTS),
      action: this.#rarely(random.pick(ACTIONS), ['', 'a::b', 'a:b', 'a:b:', 'A:b:c']),
      resource: this.#resource(),
      context: {
        nowMs: this.#nowMs + random.pick([0, 0, 5000, 60_000, 3_600_000 * random.below(24)]),
        ...(this.#oneIn(2) && { sourceIp: random.pick(ADDRESSES) }),
        ...(this.#oneIn(2) && { attributes: { mfa: this.#oneIn(2) } }),
      },
      ...(this.#oneIn(8) && { ceiling: [this.#permission(false)] }),
    }
  }

  /** A condition, and a request for it. Two letters make a glob backtrack often. */
  evaluation(): { condition: Condition; request: AuthorizationRequest } {
    const request = this.request()
    if (this.#oneIn(2)) return { condition: this.#condition(false), request }
    const text = (alphabet: string) =>
      this.#some(0, 6, () => this.#random.pick([...alphabet])).join('')
    return {
      condition: { key: 'resource.label.env', is: 'string-like', of: [text('ab**?')] },
      request: { ...request, resource: { ...request.resource, labels: { env: text('ab') } } },
    }
  }

  #resource(): ResourceRef {
    const random = this.#random
    const details = {
      ...(this.#oneIn(2) && { labels: { env: random.pick(['prod', 'preview', 'test']) } }),
      ...(this.#oneIn(2) && { attributes: { size: random.pick([1, 2, 3, 'large']) } }),
      ...(this.#oneIn(2) && { owner: random.pick(ACCOUNTS).id }),
    }
    const [id = '', end = ''] = [random.pick(KEYS), random.pick(KEYS)].sort()
    if (this.#oneIn(4))
      return { kind: 'key', id: this.#oneIn(6) ? '' : id, end: id === end ? '' : end, ...details }
    if (this.#oneIn(3)) return { kind: 'key', id: random.pick(KEYS), ...details }
    const kind = this.#rarely(random.pick(['vm', 'vm', 'vm', 'binding']), ['', 'V'])
    const scope = this.#rarely<Scope>(scopeOf(random.pick([...PREFIXES, 'red/db/'])), [
      { project: 'web' },
    ])
    return { kind, id: this.#rarely(random.pick(['a', 'ab', 'b']), ['']), ...scope, ...details }
  }

  #record(): PolicyRecord {
    const random = this.#random
    const title = this.#rarely('', ['long '.repeat(60)])
    const named = (id: string): string =>
      this.#rarely(id, ['Not valid', 'green/x', 'red/none/x', 'red/web/x/y'])
    const kind = random.pick<RecordKind>([
      'binding',
      'binding',
      'binding',
      'binding',
      'binding',
      'guardrail',
      'guardrail',
      'group',
      'group',
      'role',
      'role',
      'user',
      'project',
      'org',
    ])
    const principal = (): PrincipalRef =>
      this.#rarely<PrincipalRef>(random.pick([...ACCOUNTS, ...GROUPS]), [user('unknown')])
    const permissions = this.#rarely(
      this.#some(1, 2, () => this.#permission(true)),
      [[]],
    )
    const prefix = random.pick(PREFIXES)
    switch (kind) {
      case 'org':
        return { of: kind, record: { id: named(random.pick(['red', 'blue', 'grey'])), title } }
      case 'project': {
        const resources = this.#some(0, 2, () => this.#rarely(random.pick(OWNED), ['*', 'key']))
        return { of: kind, record: { id: named(random.pick(PROJECTS)), title, resources } }
      }
      case 'group':
        return {
          of: kind,
          record: {
            id: named(random.pick(GROUPS).id),
            title,
            deleted: false,
            members: this.#some(0, 3, principal),
          },
        }
      case 'role':
        return {
          of: kind,
          record: { id: named(this.#rarely(random.pick(ROLES), BUILT_IN)), title, permissions },
        }
      case 'guardrail':
        return {
          of: kind,
          record: {
            id: named(`${prefix}g`),
            scope: this.#scope(prefix),
            kind: this.#oneIn(4) ? 'ceiling' : 'deny',
            permissions,
          },
        }
      case 'binding':
        return {
          of: kind,
          record: {
            id: this.#oneIn(25) && prefix === '' ? 'root' : named(`${prefix}b${random.below(3)}`),
            principal: principal(),
            role: random.pick([...ROLES, ...ROLES, ...BUILT_IN]),
            scope: this.#scope(prefix),
            effect: this.#oneIn(3) ? 'deny' : 'allow',
            ...(this.#oneIn(4) && { condition: this.#condition(true) }),
            ...(this.#oneIn(4) && { expiresAt: this.#nowMs + random.pick([0, 5000, 60_000]) }),
          },
        }
      default: {
        const { kind: of, id } = random.pick(ACCOUNTS)
        return { of, record: { id: named(id), title, disabled: this.#oneIn(3), deleted: false } }
      }
    }
  }

  #scope(prefix: string): Scope {
    const attached = [
      { kind: 'vm', id: 'a' },
      { kind: 'key', id: 'a/1' },
      { kind: 'key', id: 'z' },
    ]
    const resource =
      this.#oneIn(6) && this.#rarely(this.#random.pick(attached), [{ kind: 'vm', id: '' }])
    return { ...scopeOf(this.#rarely(prefix, PREFIXES)), ...(resource && { resource }) }
  }

  #permission(mayBeMalformed: boolean): Permission {
    const patterns = (valid: readonly string[], malformed: readonly string[]): string[] => {
      const chosen = this.#some(1, 2, () => this.#random.pick(valid))
      return mayBeMalformed
        ? this.#rarely(chosen, [[], ...malformed.map((each) => [each])])
        : chosen
    }
    return {
      actions: patterns(ACTION_PATTERNS, ['compute:vm', 'a:b:c:*', 'a:B:c']),
      resources: patterns(RESOURCE_PATTERNS, ['vm', 'vm/', 'vm/*a']),
      ...(this.#oneIn(3) && { condition: this.#condition(mayBeMalformed) }),
    }
  }

  #condition(mayBeMalformed: boolean): Condition {
    const random = this.#random
    const inner = (): Condition => this.#condition(mayBeMalformed)
    if (this.#oneIn(8)) return { not: inner() }
    if (this.#oneIn(8)) return { all: this.#some(1, 2, inner) }
    if (this.#oneIn(8)) return { any: this.#some(1, 2, inner) }
    const hours = (): number => 60 * random.below(25)
    const test = random.pick<Condition>([
      { key: 'principal.id', is: 'string-in', of: random.subset(ACCOUNTS).map(({ id }) => id) },
      { key: 'principal.kind', is: 'string-equals', of: ['user'] },
      { key: 'resource.owner', is: 'string-equals', of: [variable('principal.id')] },
      { key: 'resource.id', is: 'string-like', of: ['a?', `${variable('resource.owner')}*`] },
      {
        key: random.pick(['resource.org', 'resource.project', 'resource.kind']),
        is: 'string-in',
        of: ['red', 'web', 'vm'],
      },
      {
        key: 'resource.label.env',
        is: 'string-like',
        of: [random.pick(['pr*', '*e*w', 'test*', 'pr*re*'])],
      },
      { key: 'resource.label.env', is: 'exists', of: this.#oneIn(2) },
      {
        key: 'resource.attribute.size',
        is: random.pick(['number-equals', 'number-below', 'number-above'] as const),
        of: 2,
      },
      { key: 'request.attribute.mfa', is: 'bool', of: this.#oneIn(2) },
      {
        key: 'request.ip',
        is: 'ip-in',
        of: random.subset(['10.0.0.0/8', 'fd00::/8', '192.168.0.1']),
      },
      {
        key: 'request.time',
        is: random.pick(['date-before', 'date-after'] as const),
        of: this.#nowMs + 5000,
      },
      {
        key: 'request.time',
        is: 'time-of-day',
        of: { from: hours(), to: hours(), east: random.pick([0, 90, -300]) },
      },
    ])
    return mayBeMalformed && this.#oneIn(12) ? random.pick(MALFORMED_CONDITIONS) : test
  }

  #some<T>(least: number, most: number, create: () => T): T[] {
    return Array.from({ length: this.#random.between(least, most) }, create)
  }

  #rarely<T>(usual: T, others: readonly T[]): T {
    return this.#oneIn(40) ? this.#random.pick(others) : usual
  }

  #oneIn(count: number): boolean {
    return this.#random.below(count) === 0
  }
}

const variable = (key: string): string => `\${${key}}`

const nested = (depth: number): Condition =>
  depth === 1 ? { key: 'request.ip', is: 'exists', of: true } : { not: nested(depth - 1) }

const MALFORMED_CONDITIONS: readonly Condition[] = [
  { key: 'resource.colour', is: 'exists', of: true },
  { key: 'resource.label.', is: 'exists', of: true },
  { key: 'resource.id', is: 'string-in', of: [] },
  { key: 'resource.id', is: 'string-in', of: ['${'] },
  { key: 'request.ip', is: 'ip-in', of: ['office'] },
  { key: 'request.time', is: 'date-after', of: Number.POSITIVE_INFINITY },
  { key: 'request.time', is: 'time-of-day', of: { from: 0, to: 1441, east: 0 } },
  nested(17),
]
