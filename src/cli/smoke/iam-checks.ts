/** Smoke checks for IAM: creates a tenant with a service account, and checks its access. */

import { CallFailed } from '../../client/failure.ts'
import type { PolicyRecord } from '../../core/iam/policy/records.ts'
import { keysOf } from './chainfire-checks.ts'
import { type Check, demand, patiently, type Site } from './check.ts'

/** Time for a policy change to reach every node. */
const KNOWN_MS = 5_000
const OPEN = '; is the cluster configured with access: open?'
const ACCOUNT = 'service-account'

const projectOf = ({ name }: Site): string => `${name}/shop`
const accountOf = ({ name }: Site): string => `${name}/app`
const bindingOf = (site: Site): string => `${projectOf(site)}/app`
const tokens = new WeakMap<Site, string>()

export const IAM_CHECKS: readonly Check[] = [
  {
    service: 'iam',
    name: 'create an org, a project and a service account',
    async run(site) {
      await site.client.iam.create(...tenantOf(site))
      return `org ${site.name}`
    },
  },
  {
    service: 'iam',
    name: 'issue a token for the service account',
    async run(site) {
      const principal = `${ACCOUNT}/${accountOf(site)}`
      const { secret } = await site.client.tokens.createCredential({
        principal,
        label: 'smoke',
        scope: '',
        expiresMs: 0n,
        publicKey: new Uint8Array(0),
      })
      const issued = await patiently(KNOWN_MS, () =>
        site.client.tokens.issue({ proof: { $case: 'secret', value: secret }, scope: '' }),
      )
      const who = await site.as(issued.accessToken).tokens.whoAmI()
      demand(
        who.principal === principal,
        `the token authenticates as ${who.principal || 'anonymous'}${OPEN}`,
      )
      tokens.set(site, issued.accessToken)
      return `${who.principal}, for ${issued.expiresInSeconds} s`
    },
  },
  {
    service: 'iam',
    name: "access is limited to the project's keys",
    async run(site) {
      const token = tokens.get(site)
      demand(token !== undefined, 'no token was issued')
      const { kv } = site.as(token)
      await patiently(KNOWN_MS, () => kv.put(`${keysOf(site)}shop/price`, '1'))
      const refused = await kv.put(`${keysOf(site)}elsewhere`, '1').then(
        () => `the write succeeded${OPEN}`,
        (error: unknown) => error,
      )
      const denied = refused instanceof CallFailed && refused.codeName === 'PERMISSION_DENIED'
      demand(denied, `expected a denial outside the project: ${refused}`)
      return 'allowed inside, denied outside'
    },
  },
]

function tenantOf(site: Site): readonly PolicyRecord[] {
  const title = 'created by plasma smoke'
  const resources = [`key/${keysOf(site)}shop/*`]
  return [
    { of: 'org', record: { id: site.name, title } },
    { of: 'project', record: { id: projectOf(site), title, resources } },
    { of: ACCOUNT, record: { id: accountOf(site), title, disabled: false, deleted: false } },
    {
      of: 'binding',
      record: {
        id: bindingOf(site),
        principal: { kind: ACCOUNT, id: accountOf(site) },
        role: 'ProjectMember',
        scope: { org: site.name, project: 'shop' },
        effect: 'allow',
      },
    },
  ]
}

/** Removal steps in dependency order. */
export function tenantRemovals(site: Site): readonly (() => Promise<void>)[] {
  const { iam } = site.client
  const records = tenantOf(site).toReversed()
  return records.map(
    ({ of, record }) =>
      () =>
        iam.remove(of, record.id),
  )
}
