/** IAM as people of several tenants speak to it: over gRPC, and as JSON over HTTP. What is refused rejects with the cluster's words. */

import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { restPages } from '../../src/api/iam/rest/pages.ts'
import { NOOP_LOG } from '../../src/base/ports/log.ts'
import type { PolicyRecord } from '../../src/core/iam/policy/records.ts'
import { serve } from '../../src/rpc/http/page.ts'
import type { GuardedDoor } from './guarded-door.ts'
import { questionOf, user } from './policy-requests.ts'

export interface TenantDoor {
  create(who: string, ...records: readonly PolicyRecord[]): Promise<unknown>
  /** Shows `who` a project. */
  project(who: string, id: string): Promise<unknown>
  /** Whether `whom` may do an action on a machine in project acme/shop, as `who` is told. */
  may(who: string, whom: string, action: string): Promise<boolean>
  close(): void
}

const MACHINE = { kind: 'vm', id: 'web', orgId: 'acme', projectId: 'shop' }

export const overGrpc = async (door: GuardedDoor): Promise<TenantDoor> => ({
  create: (who, ...records) => door.as(who).iam.create(...records),
  project: (who, id) => door.as(who).iam.record('project', id),
  may: async (who, whom, action) =>
    (await door.as(who).iam.authorize(questionOf(user(whom), action, MACHINE))).allowed,
  close() {},
})

export async function overHttp({ gate, services }: GuardedDoor): Promise<TenantDoor> {
  const server = createServer(serve(restPages({ gate, services, maxRequestBytes: 10_000 }), NOOP_LOG))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const base = `http://127.0.0.1:${(server.address() as AddressInfo).port}/v1/iam`
  async function ask(who: string, path: string, sent?: object) {
    const answer = await fetch(`${base}/${path}`, {
      method: sent === undefined ? 'GET' : 'POST',
      headers: { authorization: `Bearer ${who}`, 'content-type': 'application/json' },
      ...(sent && { body: JSON.stringify(sent) }),
    })
    const told = (await answer.json()) as {
      readonly allowed?: boolean
      readonly error?: { readonly message: string }
    }
    if (told.error !== undefined) throw new Error(told.error.message)
    return told
  }
  return {
    create: (who, ...records) =>
      ask(who, 'changes', { operations: records.map((record) => ({ create: jsonOf(record) })) }),
    project: (who, id) => ask(who, `projects/${id}`),
    async may(who, whom, action) {
      const principal = { kind: 'USER', id: whom }
      const asked = { principal, action, resource: MACHINE, consistency: { full: true } }
      return (await ask(who, 'authorize', asked)).allowed === true
    },
    close() {
      server.closeAllConnections()
      server.close()
    },
  }
}

/** As protobuf's JSON has it: words of a choice are capitals. */
function jsonOf({ of, record }: PolicyRecord): object {
  if (of !== 'binding') return { [of]: record }
  const { principal, effect } = record
  const { kind, id } = principal
  const words = { principal: { kind: kind.toUpperCase(), id }, effect: effect.toUpperCase() }
  return { [of]: { ...record, ...words } }
}
