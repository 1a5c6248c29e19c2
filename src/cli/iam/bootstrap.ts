/** `plasma iam bootstrap`: creates the first administrator with the bootstrap credential. */

import type { Command } from 'commander'
import { withClusterFlags, withIamSession } from './cluster.ts'

export function addBootstrapCommand(iam: Command): void {
  const command = iam
    .command('bootstrap <user>')
    .description(
      "Create the first administrator and print its API key (pass a node's bootstrap-credential as --token)",
    )
  withClusterFlags(command).action(
    withIamSession(async ({ client, out }, _, id = '') => {
      const record = { id, title: '', disabled: false, deleted: false }
      await client.iam.create({ of: 'user', record })
      // Create the key first: the binding invalidates the bootstrap credential.
      const { secret } = await client.tokens.createCredential({
        principal: `user/${id}`,
        label: 'bootstrap',
        scope: '',
        expiresMs: 0n,
        publicKey: new Uint8Array(0),
      })
      const binding = {
        id: `admin-${id}`,
        role: 'SystemAdmin',
        scope: {},
        effect: 'allow',
      } as const
      await client.iam.create({
        of: 'binding',
        record: { ...binding, principal: { kind: 'user', id } },
      })
      if (out.json) out.line({ user: id, key: secret })
      else console.log(secret)
    }),
  )
}
