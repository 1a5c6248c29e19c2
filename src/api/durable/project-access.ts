/** What the gate cannot decide for kinds with the `iam` option: whether a project exists, and which keys a list or a search shows. */

import type { ActorIam } from '../../core/durable/types.ts'
import type { InterceptedCall } from '../../rpc/grpc/interceptor.ts'
import type { Authorizer } from '../access/gate.ts'
import type { PolicyCache } from '../iam/state/policy-cache.ts'
import type { KeyFilter } from './list.ts'
import { listAccess, readAccess } from './rules.ts'

export class ProjectAccess {
  readonly #authorizer: Authorizer
  readonly #policy: PolicyCache

  constructor(authorizer: Authorizer, policy: PolicyCache) {
    this.#authorizer = authorizer
    this.#policy = policy
  }

  /** Whether a key or prefix names a project that does not exist. Only for authorized callers. */
  async lacksProject(key: string): Promise<boolean> {
    const [, id] = /^([^/]+\/[^/]+)\//.exec(key) ?? []
    if (id === undefined || this.#exists(id)) return false
    // It may have just been created on another node.
    await this.#policy.newest()
    return !this.#exists(id)
  }

  /**
   * A list can span projects, and each has its own restrictions. Denying the list instead would let one
   * tenant stop a service that lists all of them.
   */
  readableKeys(call: InterceptedCall, kind: string, iam: ActorIam | undefined): KeyFilter {
    return (key) => {
      const required = readAccess(iam, { kind, key })
      if (required === undefined) return false
      if (this.#authorizer.allows(call, required)) return true
      return this.#policy.snapshot === undefined ? undefined : false
    }
  }

  mayReadAll(call: InterceptedCall, kind: string, iam: ActorIam | undefined): boolean {
    return this.#authorizer.allows(call, listAccess(iam, { kind, key: '' }))
  }

  #exists(id: string): boolean {
    return this.#policy.records.get('project', id) !== undefined
  }
}
