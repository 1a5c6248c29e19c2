/** A user with a client that authenticates with the user's API key. */

import { connect, type PlasmaClient } from 'plasma-cluster/chainfire'
import { endpoints } from '../endpoints.ts'

/** An empty scope is the whole cluster. */
interface Scope {
  readonly org?: string
  readonly project?: string
}

export class User {
  readonly name: string
  readonly client: PlasmaClient
  readonly #id: string

  constructor(name: string, apiKey: string, id = name) {
    this.name = name
    this.#id = id
    this.client = connect({ endpoints, token: apiKey })
  }

  /** Creates a user in an org, with an API key. */
  async createUser(name: string, org: string): Promise<User> {
    const { iam, tokens } = this.client
    const id = `${org}/${name}`
    const record = { id, title: name, disabled: false, deleted: false }
    await iam.create({ of: 'user', record })
    const { secret } = await tokens.createCredential({
      principal: `user/${id}`,
      label: 'example',
      scope: '',
      expiresMs: 0n,
      publicKey: new Uint8Array(),
    })
    return new User(name, secret, id)
  }

  /** Grants a role in a scope and everything under it. */
  async grant(grantee: User, role: string, scope: Scope): Promise<void> {
    const principal = { kind: 'user', id: grantee.#id } as const
    const binding = { id: '', principal, role, scope, effect: 'allow' } as const
    await this.client.iam.create({ of: 'binding', record: binding })
    // A fully consistent request waits until the grantee's node has the new binding.
    await grantee.can('iam:org:get', 'any')
  }

  /** Checks an action on a resource in a project, against the latest policy. */
  async can(action: string, project: string): Promise<boolean> {
    const [orgId = '', projectId = ''] = project.split('/')
    const [, kind = ''] = action.split(':')
    const { allowed } = await this.client.iam.authorize({
      principal: undefined,
      action,
      resource: { kind, id: 'web-1', orgId, projectId, ownerId: '', labels: {}, attributes: {} },
      context: undefined,
      consistency: { atLeast: 0n, full: true },
    })
    return allowed
  }
}
