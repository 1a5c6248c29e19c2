/** A handler of this library's actors, as its callers see it. */

import type { z } from 'plasma-cluster/actors'

export interface Method<Input, Reply, Role = 'call'> {
  (...args: unknown[]): Reply
  readonly input: z.ZodType<unknown, Input>
  readonly role: Role
}
