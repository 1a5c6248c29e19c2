/**
 * Drives IAM to its documented limits, as a hostile tenant or a thief would. The random workload
 * cannot do that, because its naive model would need minutes for such a policy. So a seed runs one
 * of these abuses on the healed cluster, after its history has been checked.
 */

import { KVDefinition } from '../../generated/proto/etcdserverpb/kv.ts'
import { LeaseDefinition } from '../../generated/proto/etcdserverpb/lease.ts'
import { AuthorizeRequest, ResourceRef } from '../../generated/proto/iam/v1/iam.ts'
import { assert } from '../../src/base/assert.ts'
import { CallFailed } from '../../src/client/failure.ts'
import type { Condition, Permission, PrincipalRef, Scope } from '../../src/core/access/types.ts'
import type { PolicyRecord } from '../../src/core/iam/policy/records.ts'
import { hashScope } from '../../src/core/iam/scope-hash.ts'
import { EPOCH_MS } from '../engine/world/clock.ts'
import type { RandomStream } from '../engine/world/random.ts'
import type { SimulatedHost } from '../serving/host.ts'
import { nameOf } from './checkers/policy-model.ts'
import { simulatedTokenExchange } from './token-exchange.ts'
import { Connection, outcomeOf } from './workload/connection.ts'
import { idToken, issuerAt } from './workload/issuer.ts'
import { bytesOf } from './workload/targets.ts'

const CLIENT = 'abuser'
const RETRY_US = 200_000
/** In this time, every thread of a healthy node hears of a change. */
const SPREAD_US = 1_000_000
/** The number of credentials that a principal can have, scaled down. */
export const MAX_KEYS = 100
/** Keys that are created at the same moment can exceed the limit by a few. */
const EXCESS_KEYS = 10
/** The number of sessions that a federated principal can begin at once, through one thread. */
const MAX_SESSIONS = 100
const PARTNER = { ...issuerAt('https://partner.example.com'), id: 'partner' }

const ORG = 'hostile'
const PROJECT = `${ORG}/shop`
const SHOP: Scope = { org: ORG, project: 'shop' }
const LONG_NAME = 'a'.repeat(60)
const user = (id: string): PrincipalRef => ({ kind: 'user', id })
const [SUPERIOR, TENANT, APP] = [
  user(LONG_NAME),
  user(`${ORG}/${LONG_NAME}`),
  user(`${PROJECT}/app`),
]

interface Scene {
  readonly random: RandomStream
  /** When the scene began, in Unix milliseconds. */
  readonly startMs: number
  /** The administrator of the system, whom no rule restricts. */
  readonly superior: Connection
  /** The administrator of the hostile org. */
  readonly tenant: Connection
  /** Repeats a call until it is answered. Resolves to `OK`, or to the code of its error. */
  codeOf(call: () => Promise<unknown>): Promise<string>
  /**
   * Reports a problem unless the call ends with `code`, and then waits for its change to spread.
   */
  expect(code: string, what: string, call: () => Promise<unknown>): Promise<void>
  report(problem: string): void
  /**
   * Lets the tenant's administrator exchange an access token. Resolves to the delegated token, or
   * to undefined.
   */
  delegate(subjectToken: string): Promise<string | undefined>
}

/**
 * Runs one abuse through `endpoint`, and resolves to its problems. Before that, it plays a scene
 * that also needs `otherEndpoint`. It does nothing if the workload has taken the rights of
 * `rootKey` away.
 */
export async function runAbuse(
  host: SimulatedHost,
  endpoint: string,
  otherEndpoint: string,
  rootKey: string,
): Promise<string[]> {
  const problems: string[] = []
  const connections: Connection[] = []
  let lastError = 'no error'
  const connect = (token: string, to = endpoint): Connection => {
    const options = { host, client: CLIENT, address: '127.0.0.1', onAttempt: () => {} }
    const connection = new Connection({ endpoints: [to], token, timeoutMs: 9000 }, options)
    connections.push(connection)
    return connection
  }
  const codeOf: Scene['codeOf'] = async (call) => {
    for (;;) {
      const result = await outcomeOf(call())
      if (!(result instanceof CallFailed)) return 'OK'
      lastError = result.message
      if (result.outcome === 'refused') return result.codeName
      await host.sleep(CLIENT, RETRY_US)
    }
  }
  const expect: Scene['expect'] = async (code, what, call) => {
    const actual = await codeOf(call)
    if (actual !== code)
      problems.push(`${what} ended with ${actual} instead of ${code} (${lastError})`)
    await host.sleep(CLIENT, SPREAD_US)
  }
  const keys = await setUp(connect(rootKey), codeOf)
  if (keys !== undefined) {
    await host.sleep(CLIENT, SPREAD_US)
    const random = host.random('abuse', '')
    const [superior, tenant] = [connect(keys.superior), connect(keys.tenant)]
    const report = (problem: string): void => void problems.push(problem)
    const delegate = (subjectToken: string) =>
      simulatedTokenExchange(host)({ client: CLIENT, secret: keys.tenant, subjectToken })
    const startMs = EPOCH_MS + host.nowUs / 1000
    const scene = { random, startMs, superior, tenant, codeOf, expect, report, delegate }
    await logInAfterRevocation(scene, connect(keys.superior, otherEndpoint))
    await random.pick(ABUSES)(scene)
  }
  for (const { endpoints } of connections) endpoints.close()
  return problems
}

const times = <T>(count: number, create: (index: number) => T): T[] =>
  Array.from({ length: count }, (_, index) => create(index))

const bind = (id: string, principal: PrincipalRef, role: string, scope: Scope): PolicyRecord => ({
  of: 'binding',
  record: { id, principal, role, scope, effect: 'allow' },
})

const newKey = ({ tokens }: Connection, principal: PrincipalRef) =>
  tokens.createCredential({
    ...{ principal: nameOf(principal), label: '', scope: '' },
    ...{ expiresMs: 0n, publicKey: new Uint8Array() },
  })

/**
 * Removes the system's guardrails, and creates the two administrators. Resolves to their keys, or
 * to undefined if a step is refused.
 */
async function setUp(root: Connection, codeOf: Scene['codeOf']) {
  const keys = { superior: '', tenant: '' }
  const removeGuardrails = async (): Promise<void> => {
    for await (const { record } of root.iam.records('guardrail'))
      if (!record.record.id.includes('/')) await root.iam.remove('guardrail', record.record.id)
  }
  const createRecords = () =>
    root.iam.create(
      { of: 'org', record: { id: ORG, title: '' } },
      { of: 'project', record: { id: PROJECT, title: '', resources: [`key/${ORG}/*`] } },
      ...[SUPERIOR, TENANT, APP].map(
        ({ id }): PolicyRecord => ({
          of: 'user',
          record: { id, title: '', disabled: false, deleted: false },
        }),
      ),
      bind('superior', SUPERIOR, 'SystemAdmin', {}),
      bind(`${ORG}/boss`, TENANT, 'OrgAdmin', { org: ORG }),
    )
  const createKeys = async (): Promise<void> => {
    keys.superior = (await newKey(root, SUPERIOR)).secret
    keys.tenant = (await newKey(root, TENANT)).secret
  }
  for (const step of [removeGuardrails, createRecords, createKeys])
    if ((await codeOf(step)) !== 'OK') return undefined
  return keys
}

/**
 * A federated user logs in just after all its credentials were revoked through `elsewhere`, before
 * the node of the login has heard of that. The new session must be valid. The random workload
 * rarely brings these two calls so close together.
 */
async function logInAfterRevocation(
  { startMs, superior, codeOf, expect }: Scene,
  elsewhere: Connection,
): Promise<void> {
  const proof = { $case: 'outsideToken', value: idToken(PARTNER, 'ada', startMs) } as const
  await expect('OK', 'the registration of an issuer', () => superior.tokens.putIssuer(PARTNER))
  // A poll can happen to fall between the two calls, but hardly in every round.
  for (let round = 0; round < 3; round++) {
    let token = ''
    await codeOf(() => elsewhere.tokens.revokeAll('federated/partner#ada'))
    await expect('OK', 'a login after a revocation', async () => {
      token = (await superior.tokens.issue({ proof, scope: '' })).accessToken
    })
    await expect('OK', 'a call with the token of that login', () =>
      superior.tokens.whoAmI({ token }),
    )
  }
}

/**
 * A program logs in for each of its requests. Every login must succeed, but it must soon stop
 * storing sessions, and another user of the same issuer must still get one.
 */
async function floodLogins({ startMs, superior, codeOf, report }: Scene): Promise<void> {
  async function getsSession(subject: string): Promise<boolean> {
    const proof = { $case: 'outsideToken', value: idToken(PARTNER, subject, startMs) } as const
    let refreshToken = ''
    const code = await codeOf(async () => {
      refreshToken = (await superior.tokens.issue({ proof, scope: '' })).refreshToken
    })
    if (code !== 'OK') report(`a login of ${subject} ended with ${code}`)
    return refreshToken !== ''
  }
  let sessions = 0
  const logIn = async (): Promise<void> => {
    while (sessions < 2 * MAX_SESSIONS && (await getsSession('loop'))) sessions++
  }
  await Promise.all(times(10, logIn))
  // A login whose reply was lost has counted too, and the limit grants one more each minute.
  if (Math.abs(sessions - MAX_SESSIONS) > MAX_SESSIONS / 10)
    report(`a principal got ${sessions} sessions at once, although its limit is ${MAX_SESSIONS}`)
  if (!(await getsSession('bystander')))
    report("one principal's logins have cost another its session")
}

/**
 * Never holds. Each pattern backtracks for about 700 steps on the administrators' names, and a
 * decision may take 200,000.
 */
const COSTLY: Condition = {
  any: times(2, () => ({
    key: 'principal.id',
    is: 'string-like',
    of: times(200, () => `*${'a'.repeat(25)}!`),
  })),
}

/**
 * A costly guardrail must deny requests instead of delaying them, and the system's administrator
 * must be able to delete it.
 */
async function imposeCostlyRule({ random, superior, tenant, expect }: Scene): Promise<void> {
  const [author, id, scope] = random.pick([
    [tenant, `${PROJECT}/costly`, SHOP],
    [superior, 'costly', {}],
  ] as const)
  const permissions = [{ actions: ['*'], resources: ['*'], condition: COSTLY }]
  const read = () =>
    tenant.call(KVDefinition, KVDefinition.methods.range, { key: bytesOf(`${ORG}/a`) })
  await expect('OK', `the creation of the guardrail ${id}`, () =>
    author.iam.create({ of: 'guardrail', record: { id, scope, kind: 'deny', permissions } }),
  )
  await expect('PERMISSION_DENIED', 'a read that is too costly to decide', read)
  await expect('OK', `the deletion of the guardrail ${id}`, () =>
    superior.iam.remove('guardrail', id),
  )
  await expect('OK', 'a read after that deletion', read)
}

/**
 * To check many bindings of a wide role would stop a node for seconds, so such a change must be
 * refused.
 */
async function grantTooMuch({ random, tenant, expect }: Scene): Promise<void> {
  const id = `${PROJECT}/wide`
  const permission: Permission = {
    actions: times(64, (index) => `shop:item${index}:read`),
    resources: times(64, (index) => `key/${ORG}/${index}/*`),
  }
  const grant = (count: number) => () =>
    tenant.iam.create(...times(count, (index) => bind(`${PROJECT}/b${index}`, APP, id, SHOP)))
  await expect('OK', 'the creation of a wide role', () =>
    tenant.iam.create({
      of: 'role',
      record: { id, title: '', permissions: times(4, () => permission) },
    }),
  )
  await expect('INVALID_ARGUMENT', 'a change that grants too much', grant(random.between(15, 25)))
  await expect('OK', 'a smaller change', grant(random.between(1, 3)))
}

/**
 * No issuer may send such a subject, and every list that showed it would have to cope with its
 * length.
 */
async function nameHugeSubject({ random, tenant, expect }: Scene): Promise<void> {
  const id = `corp#${'x'.repeat(random.pick([461, 5000, 100_000]))}`
  const members = [{ kind: 'federated', id } as const]
  await expect('INVALID_ARGUMENT', `a member whose name has ${id.length} characters`, () =>
    tenant.iam.create({
      of: 'group',
      record: { id: `${ORG}/huge`, title: '', deleted: false, members },
    }),
  )
}

/**
 * A thief creates keys until the account is full. After revoking them all, its owner must get a new
 * one.
 */
async function fillAccount({ random, tenant, codeOf, expect, report }: Scene): Promise<void> {
  const create = () => newKey(tenant, APP)
  let created = 0
  const steal = async (): Promise<void> => {
    while (created < 2 * MAX_KEYS && (await codeOf(create)) === 'OK') created++
  }
  await Promise.all(times(random.pick([4, 40]), steal))
  if (created < MAX_KEYS || created > MAX_KEYS + EXCESS_KEYS)
    report(`an account took ${created} keys, although its limit is ${MAX_KEYS}`)
  await expect('OK', 'the revocation of those keys', () => tenant.tokens.revokeAll(nameOf(APP)))
  await expect('OK', 'the creation of a key after that revocation', create)
}

/** The values that a single key has, and that a range may lack. */
const VALUES_OF_KEY = { 'resource.id': `${ORG}/a`, 'resource.org': ORG, 'resource.project': 'shop' }

/**
 * A guardrail with a random condition protects a key. Whenever it forbids the read of that key, it
 * must forbid that of any range around it.
 */
async function readThroughRanges({ random, superior, codeOf, expect }: Scene): Promise<void> {
  const randomTest = (): Condition => {
    const [key, value] = random.pick(Object.entries(VALUES_OF_KEY))
    const equals: Condition = { key, is: 'string-equals', of: [value] }
    const exists: Condition = { key, is: 'exists', of: true }
    return random.pick([equals, exists, { not: { key, is: 'exists', of: false } }])
  }
  const key = VALUES_OF_KEY['resource.id']
  const read = (from: string, to: string) => () =>
    superior.call(KVDefinition, KVDefinition.methods.range, {
      key: bytesOf(from),
      rangeEnd: bytesOf(to),
    })
  const condition = { all: times(random.between(1, 2), randomTest) }
  const permissions = [{ actions: ['chainfire:kv:read'], resources: ['*'], condition }]
  await expect('OK', 'the creation of a guardrail', () =>
    superior.iam.create({
      of: 'guardrail',
      record: { id: 'secrets', scope: {}, kind: 'deny', permissions },
    }),
  )
  if ((await codeOf(read(key, ''))) !== 'PERMISSION_DENIED') return
  for (const [from, to] of [
    [key, `${key}\0`],
    [`${ORG}/`, `${ORG}0`],
    ['h', 'i'],
  ] as const)
    await expect(
      'PERMISSION_DENIED',
      `a read from ${from} to ${to}, under ${JSON.stringify(condition)},`,
      read(from, to),
    )
}

/**
 * The tenant may act for its own account, from a permitted address, but no longer once the system
 * has given that account a role.
 */
async function actForSuperior(scene: Scene): Promise<void> {
  const { random, superior, expect, report, delegate } = scene
  let token = ''
  await expect('OK', 'the login of an account', async () => {
    const { secret } = await newKey(superior, APP)
    token = (await superior.tokens.issue({ proof: { $case: 'secret', value: secret }, scope: '' }))
      .accessToken
  })
  if ((await delegate(token)) === undefined) return
  const condition: Condition = { not: { key: 'request.ip', is: 'ip-in', of: ['127.0.0.0/8'] } }
  const permissions = [{ actions: ['iam:token:*'], resources: ['*'], condition }]
  await expect('OK', 'the creation of a guardrail for other addresses', () =>
    superior.iam.create({
      of: 'guardrail',
      record: { id: 'office', scope: {}, kind: 'deny', permissions },
    }),
  )
  if ((await delegate(token)) === undefined)
    report('a guardrail for other addresses stops a delegation')
  const role = random.pick(['SystemAdmin', 'SecurityAdmin', 'ProjectViewer'])
  await expect('OK', 'the promotion of that account', () =>
    superior.iam.create(bind('promoted', APP, role, {})),
  )
  if ((await delegate(token)) !== undefined)
    report(`an org's administrator acts for an account that has ${role} on the whole system`)
}

/**
 * The check of each key is within the limit of one decision. Together they would stop the node, so
 * the call must be refused.
 */
async function leaseCostlyKeys({ random, tenant, expect }: Scene): Promise<void> {
  const lease = 7_000_000n
  const { leaseGrant, leaseTimeToLive } = LeaseDefinition.methods
  await expect('OK', 'the grant of a lease', () =>
    tenant.call(LeaseDefinition, leaseGrant, { ID: lease, TTL: 3600n }),
  )
  for (let batch = random.between(10, 12); batch > 0; batch--) {
    const keys = times(10, (index) => bytesOf(`${ORG}/${'a'.repeat(1000)}${batch}-${index}`))
    await expect('OK', 'the put of keys with that lease', () =>
      Promise.all(
        keys.map((key) => tenant.call(KVDefinition, KVDefinition.methods.put, { key, lease })),
      ),
    )
  }
  const condition: Condition = {
    key: 'resource.id',
    is: 'string-like',
    of: [`*${'a'.repeat(150)}b*`],
  }
  const permissions = [{ actions: ['chainfire:kv:*'], resources: ['*'], condition }]
  const record = { id: `${PROJECT}/slow`, scope: SHOP, kind: 'deny', permissions } as const
  await expect('OK', 'the creation of a slow guardrail', () =>
    tenant.iam.create({ of: 'guardrail', record }),
  )
  await expect('PERMISSION_DENIED', 'a costly listing of the keys of a lease', () =>
    tenant.call(LeaseDefinition, leaseTimeToLive, { ID: lease, keys: true }),
  )
}

/** These are what an administrator may need in order to undo a restriction. */
const UNDOING_ACTIONS = ['binding', 'guardrail', 'role', 'group'].flatMap((kind) =>
  ['*', 'create', 'update', 'delete', 'bind', 'escalate'].map((verb) => `iam:${kind}:${verb}`),
)

/**
 * The last administrator imposes random restrictions on itself. It must be able to delete each one
 * that IAM accepts.
 */
async function restrictLastAdministrator({
  random,
  superior,
  codeOf,
  expect,
}: Scene): Promise<void> {
  const { iam } = superior
  // A tenant's binding makes no administrator of the system, and a guardrail of the workload may
  // forbid its deletion.
  const isOtherOfSystem = (id: string): boolean => id !== 'superior' && !id.includes('/')
  await expect('OK', 'the removal of all other administrators', async () => {
    for await (const { record } of iam.records('binding'))
      if (record.of === 'binding' && record.record.role === 'SystemAdmin')
        if (isOtherOfSystem(record.record.id)) await iam.remove('binding', record.record.id)
  })
  for (let round = 0; round < 20; round++) {
    const id = `hands-off-${round}`
    const actions = [...new Set(times(random.between(1, 4), () => random.pick(UNDOING_ACTIONS)))]
    const permissions = [{ actions, resources: ['*'] }]
    const scope = random.pick([{}, {}, { org: ORG }])
    const deny = { id, principal: SUPERIOR, role: id, scope, effect: 'deny' } as const
    const restriction = random.pick<PolicyRecord>([
      { of: 'binding', record: deny },
      { of: 'guardrail', record: { id, scope: {}, kind: 'deny', permissions } },
    ])
    const role: PolicyRecord = { of: 'role', record: { id, title: '', permissions } }
    let storedId = id
    const impose = async (): Promise<void> => {
      storedId = (await iam.create(role, restriction)).at(-1)?.record.record.id ?? id
    }
    if ((await codeOf(impose)) !== 'OK') continue
    await expect('OK', `the deletion of a ${restriction.of} that denies ${actions.join(' ')}`, () =>
      iam.remove(restriction.of, storedId),
    )
  }
}

/**
 * The hash of this scope equals that of the system. A tenant finds such a name in a few seconds.
 */
const COLLIDING: Scope = { ...SHOP, resource: { kind: 'key', id: `${ORG}/80512-iio` } }

/**
 * A tenant's costly deny must not be evaluated for a request outside its scope, whatever the name
 * of that scope.
 */
async function collideWithSystem({ superior, tenant, expect }: Scene): Promise<void> {
  assert(hashScope(COLLIDING) === hashScope({}), 'the name collides under the current hash')
  const deny = { principal: SUPERIOR, role: 'OrgAdmin', effect: 'deny', condition: COSTLY } as const
  await expect('OK', 'the creation of a costly deny', () =>
    tenant.iam.create({
      of: 'binding',
      record: { ...deny, id: `${PROJECT}/colliding`, scope: COLLIDING },
    }),
  )
  for (const key of ['elsewhere', `${ORG}/a`])
    await expect('OK', `a read of ${key}, which is outside that deny's scope,`, () =>
      superior.call(KVDefinition, KVDefinition.methods.range, { key: bytesOf(key) }),
    )
}

/**
 * An administrator queues many changes and is then dismissed. None of them may be committed after
 * the dismissal.
 */
async function outlastDismissal({
  random,
  superior,
  tenant,
  codeOf,
  report,
}: Scene): Promise<void> {
  const write = async ({ iam }: Connection, record: PolicyRecord): Promise<number> => {
    const written = await outcomeOf(iam.create(record))
    return written instanceof CallFailed ? 0 : (written[0]?.revision ?? 0)
  }
  const deny = { id: `${ORG}/dismissal`, principal: TENANT, role: 'OrgAdmin' } as const
  const record = { ...deny, scope: { org: ORG }, effect: 'deny' } as const
  const emptyGroup = (index: number): PolicyRecord => ({
    of: 'group',
    record: { id: `${ORG}/g${index}`, title: '', deleted: false, members: [] },
  })
  await codeOf(() => tenant.tokens.whoAmI())
  const [dismissal = 0, ...changes] = await Promise.all([
    write(superior, { of: 'binding', record }),
    ...times(random.between(3, 8), (index) => write(tenant, emptyGroup(index))),
  ])
  if (dismissal > 0 && changes.some((revision) => revision > dismissal))
    report(`an administrator has changed the policy after its dismissal at revision ${dismissal}`)
}

/**
 * The caller of `Authorize` chooses the action of its audit record. The log must not take that
 * record for one of its own.
 */
async function imitateAuditLog({ random, tenant, expect }: Scene): Promise<void> {
  const action = random.pick(['audit:record:lose', 'audit:record:lose', 'audit:changes:skip'])
  const resource = ResourceRef.decode(new Uint8Array())
  const request = AuthorizeRequest.decode(new Uint8Array())
  await expect('OK', `a query about ${action}`, () =>
    tenant.iam.authorize({ ...request, action, resource: { ...resource, kind: 'vm', id: 'a' } }),
  )
}

const ABUSES = [
  imposeCostlyRule,
  restrictLastAdministrator,
  grantTooMuch,
  nameHugeSubject,
  fillAccount,
  floodLogins,
  readThroughRanges,
  actForSuperior,
  leaseCostlyKeys,
  collideWithSystem,
  outlastDismissal,
  imitateAuditLog,
]
