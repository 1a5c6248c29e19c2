/**
 * Tokens and credentials. Who asks for a token proves himself by what he asks with; a credential is wanted on whom it is
 * for: `iam:credential:create` on `service-account/ci`.
 */

import { homeOf } from '../../../core/iam/policy/records.ts'
import { IamCredentialsDefinition, IamTokenDefinition } from '../../../rpc/proto/iam/v1/token.ts'
import { ANYBODY, onSystem, PROVEN, rulesFor, type Wanted } from './rule.ts'

/** What is no principal is refused by the service, which says what is wrong. */
const onPrincipal =
  (action: string) =>
  ({ principal }: { readonly principal: string }): readonly Wanted[] => {
    const slash = principal.indexOf('/')
    const id = principal.slice(slash + 1)
    const kind = slash < 1 ? 'principal' : principal.slice(0, slash)
    return [{ action, resource: { kind, id: id || 'none', ...homeOf(id) } }]
  }

export const TOKEN_RULES = [
  ...rulesFor(IamTokenDefinition, { issueToken: ANYBODY, revokeToken: ANYBODY, whoAmI: PROVEN }),
  ...rulesFor(IamCredentialsDefinition, {
    createCredential: onPrincipal('iam:credential:create'),
    listCredentials: onPrincipal('iam:credential:list'),
    deleteCredential: onPrincipal('iam:credential:delete'),
    revokeAll: onPrincipal('iam:token:revoke-all'),
    putIssuer: onSystem('iam:issuer:update'),
    listIssuers: onSystem('iam:issuer:list'),
    deleteIssuer: onSystem('iam:issuer:delete'),
  }),
]
