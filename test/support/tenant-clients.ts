/**
 * One interface to IAM over gRPC and REST, for tests that run on both. Errors carry the server's
 * message.
 */

import type { PolicyRecord } from '../../src/core/iam/policy/records.ts'
import { listenRest } from './iam-http.ts'
import type { IamServer } from './iam-server.ts'
import { authorizeRequestOf, user } from './policy-requests.ts'

export interface TenantClient {
  create(caller: string, ...records: readonly PolicyRecord[]): Promise<unknown>
  /** Reads a project as `caller`. */
  project(caller: string, id: string): Promise<unknown>
  /** Asks, as `caller`, whether `subject` may perform an action on a VM in project acme/shop. */
  isAllowed(caller: string, subject: string, action: string): Promise<boolean>
  close(): void
}

const VM = { kind: 'vm', id: 'web', orgId: 'acme', projectId: 'shop' }

export const overGrpc = async (node: IamServer): Promise<TenantClient> => ({
  create: (caller, ...records) => node.clientAs(caller).iam.create(...records),
  project: (caller, id) => node.clientAs(caller).iam.record('project', id),
  isAllowed: async (caller, subject, action) =>
    (await node.clientAs(caller).iam.authorize(authorizeRequestOf(user(subject), action, VM)))
      .allowed,
  close() {},
})

export async function overHttp(node: IamServer): Promise<TenantClient> {
  const server = await listenRest(node)
  const base = `http://127.0.0.1:${server.port}/v1/iam`
  async function send(caller: string, path: string, sent?: object) {
    const response = await fetch(`${base}/${path}`, {
      method: sent === undefined ? 'GET' : 'POST',
      headers: { authorization: `Bearer ${caller}`, 'content-type': 'application/json' },
      ...(sent && { body: JSON.stringify(sent) }),
    })
    const json = (await response.json()) as {
      readonly allowed?: boolean
      readonly error?: { readonly message: string }
    }
    if (json.error !== undefined) throw new Error(json.error.message)
    return json
  }
  return {
    create: (caller, ...records) =>
      send(caller, 'changes', {
        operations: records.map((record) => ({ create: jsonOf(record) })),
      }),
    project: (caller, id) => send(caller, `projects/${id}`),
    async isAllowed(caller, subject, action) {
      const principal = { kind: 'USER', id: subject }
      const request = { principal, action, resource: VM, consistency: { full: true } }
      return (await send(caller, 'authorize', request)).allowed === true
    },
    close: () => void server.close(0),
  }
}

/** Converts a record to protobuf JSON, where enum values are uppercase. */
function jsonOf({ of, record }: PolicyRecord): object {
  if (of !== 'binding') return { [of]: record }
  const { principal, effect } = record
  const { kind, id } = principal
  const enums = { principal: { kind: kind.toUpperCase(), id }, effect: effect.toUpperCase() }
  return { [of]: { ...record, ...enums } }
}
