/** Mutants of IAM's audit log, policy, tokens and gate. */

import { edit, mutant } from './mutant.ts'

export const IAM = [
  mutant(
    'audit-answers-early',
    'acknowledged audit records are durable',
    edit('actors/iam/audit/actor.ts', 'caller.reply(state.seq)', 'caller.replyNow(state.seq)'),
  ),
  mutant(
    'audit-signed-early',
    'a checkpoint is published only after the records that it signs are durable',
    edit(
      'actors/iam/audit/checkpointer.ts',
      'this.#context.whenDurable(() => this.#publish(checkpoint))',
      'this.#publish(checkpoint)',
    ),
  ),
  mutant(
    'audit-flood-evicts',
    'a full audit log keeps the records of a principal that is within its share',
    edit(
      'actors/iam/audit/chain.ts',
      'shares.protects(record, link.length, context.systemMs)',
      'false',
    ),
  ),
  mutant(
    'changes-trimmed-without-copy',
    "a change is deleted from the administrative chain only once a node's audit log has it",
    edit(
      'actors/iam/audit/change-retention.ts',
      'seq > this.#lastCopied)\n    const',
      'seq > this.#lastCopied + 1)\n    const',
    ),
  ),
  mutant(
    'record-after-change',
    'an administrative change and its record are one transaction',
    edit(
      'api/records/record-store.ts',
      'const ops = rows.value.map((row) =>',
      "const apart = rows.value.filter(({ key }) => key.startsWith('iam-audit/'))\n    const ops = rows.value.filter((row) => !apart.includes(row)).map((row) =>",
    ),
    edit(
      'api/records/record-store.ts',
      'if (!written.ok) done(written)',
      'if (written.ok) this.#group.write([], apart.map((row) => putOf(row.key, row.value as Bytes)), backoff, () => {})\n      if (!written.ok) done(written)',
    ),
  ),
  mutant(
    'change-sent-twice',
    'a change whose reply was lost is not retried, because the retry would report a failure',
    edit('api/records/system-group.ts', "status === 'refused'", "status !== 'written'"),
  ),
  mutant(
    'chain-head-cached',
    'an audit record links to the committed chain head, not to an earlier attempt',
    edit(
      'actors/chainfire/system/records.ts',
      'export function metadataRows(',
      'let tried: ChainHead | undefined\nexport function metadataRows(',
    ),
    edit(
      'actors/chainfire/system/records.ts',
      'const link = auditInfo && linkOf({ seq: records, hash }, auditInfo, rows)',
      'const link = auditInfo && linkOf(tried?.seq === records ? tried : { seq: records, hash }, auditInfo, rows)\n  tried = link && headOf(link)',
    ),
  ),
  mutant(
    'policy-of-any-age',
    'a node makes no decisions with a stale policy',
    edit('api/iam/state/policy-cache.ts', 'ageMs <= this.#maxStalenessMs', 'ageMs < Infinity'),
  ),
  mutant(
    'tokens-without-policy',
    'a node without a current policy does not report a valid token as invalid',
    edit(
      'api/iam/tokens/authenticator.ts',
      'if (!this.#deps.policy.isFresh) return STALE_POLICY_STATUS',
      '',
    ),
  ),
  mutant(
    'revocation-not-written',
    'an acknowledged revocation is durable and reaches all nodes',
    edit(
      'api/iam/tokens/revoker.ts',
      'rows: [...rows, ...planned.value.rows], value',
      'rows: [], value',
    ),
  ),
  mutant(
    'session-end-ignored',
    'ending a session revokes its access tokens',
    edit(
      'core/iam/token/claims.ts',
      '(sid !== undefined && revocations.isRevoked(sid))',
      'sid === jti',
    ),
  ),
  mutant(
    'refresh-twice',
    'a refresh token is invalid once its successor has been used',
    edit(
      'core/iam/token/session.ts',
      'generation === session.generation - 1 && isFresh',
      'generation < session.generation && isFresh',
    ),
  ),
  mutant(
    'reuse-without-end',
    'reusing an old refresh token ends its session',
    edit(
      'api/iam/tokens/sessions.ts',
      "const ended = await this.end(token.session, 'reused')",
      'const ended = success(undefined)',
    ),
  ),
  mutant(
    'keyring-overwritten',
    'all nodes agree on the first signing key',
    edit('api/iam/tokens/keyring.ts', 'const found = latest ?? ring', 'const found = ring'),
  ),
  mutant(
    'revocations-cleared-early',
    'a revocation is kept until the revoked token expires',
    edit(
      'api/iam/tokens/revoker.ts',
      'this.#agedRevocations(), clock.wallMs(), CLEANUP_BATCH',
      'cache.revokedIds(), Infinity, CLEANUP_BATCH',
    ),
  ),
  mutant(
    'gate-skips-else-branch',
    'a transaction needs the permissions of both its branches',
    edit(
      'api/chainfire/rules.ts',
      '[...success, ...failure].flatMap(operation)',
      'success.flatMap(operation)',
    ),
  ),
  mutant(
    'gate-keeps-denied-watch',
    'a watch ends when its caller loses the permission',
    edit('api/access/open-streams.ts', '    part.onDenied(rejection)\n', ''),
  ),
  mutant(
    'gate-ignores-lease-owner',
    "using another principal's lease needs the permission in the scopes that own it",
    edit('api/chainfire/lease-access.ts', 'if (creator === this.#creator)', "if (creator !== '')"),
  ),
  mutant(
    'gate-denies-without-refresh',
    'a node refreshes its copy of the policy before it denies a call',
    edit('api/iam/gate.ts', 'if (mayLackGrant) return UNCONFIRMED', ''),
  ),
  mutant(
    'cut-off-node-rejects-key',
    'a node that cannot catch up does not report a new credential as invalid',
    edit('api/iam/state/change-poller.ts', 'this.#hasFailed = true', 'this.#hasFailed = false'),
  ),
  mutant(
    'cut-off-node-denies',
    'a node that cannot refresh its copy of the policy does not deny a call by it',
    edit('api/iam/gate.ts', 'isCurrent ? this.admit(', 'isCurrent !== undefined ? this.admit('),
  ),
  mutant(
    'revoked-key-creates-key',
    'a revoked credential cannot create a key through a node that has yet to hear of the revocation',
    edit('api/iam/reauthorize.ts', 'tokens.authenticator.hasEnded(call, caller)', 'false'),
  ),
  mutant(
    'escalation-not-audited',
    'a call that the rules for granting deny is in the audit log',
    edit('api/iam/handler-support.ts', "if (reason === 'denied' &&", "if (reason === 'exists' &&"),
  ),
  mutant(
    'long-key-denied',
    'a key of more than 4096 bytes is allowed like any other',
    edit('api/chainfire/rules.ts', 'key.subarray(0, MAX_ID_LENGTH)', 'key'),
  ),
  mutant(
    'federated-last-administrator',
    'a federated principal cannot replace the last administrator',
    edit('core/iam/policy/lockout.ts', "kind !== 'federated'", "kind !== 'group'"),
  ),
  mutant(
    'deleted-key-pair-returns',
    'a deleted key pair cannot be registered again',
    edit(
      'api/iam/tokens/credentials.ts',
      '      if (found.has(revocation)) return DELETED_KEY\n',
      '',
    ),
  ),
  mutant(
    'api-key-revoked-as-token',
    'RevokeToken does not report success for an API key that it leaves valid',
    edit('api/iam/tokens/service.ts', 'looksLikeApiKey(token) ||', 'false ||'),
  ),
  mutant(
    'restriction-outranks-superior',
    "an org's administrator can delete a project's guardrail, whatever it forbids",
    edit('core/iam/policy/requirements.ts', 'level < 0 ? undefined', 'level < 9 ? undefined'),
  ),
  mutant(
    'guardrail-variable-ignored',
    'a guardrail that names the principal in a variable cannot be escaped with a key for another account',
    edit(
      'core/iam/condition.ts',
      'isPrincipalTest(condition) || JSON',
      'isPrincipalTest(condition) || false && JSON',
    ),
  ),
  mutant(
    'temporary-administrator-evades-guardrail',
    'a guardrail limits what an administrator can grant, unless that administrator may delete it',
    edit(
      'core/iam/policy/escalation.ts',
      'scopeOfId(id), endOf(restriction), level',
      'scopeOfId(id), 0, level',
    ),
  ),
  mutant(
    'break-glass-user-taken-over',
    'an ordinary administrator cannot create a key for a break-glass user',
    edit('core/iam/policy/requirements.ts', '(binding.breakGlass && {', '(false && {'),
  ),
  mutant(
    'group-error-names-tenant',
    'the error of a change of a group names no tenant that has bound the group',
    edit('core/iam/policy/requirements.ts', 'levelOf(each.scope) > level ?', 'level < 0 ?'),
  ),
  mutant(
    'exchange-drops-actor',
    'a delegated token names everyone who acts through it',
    edit('api/iam/tokens/service.ts', '&& client.isDelegated)', '&& false)'),
  ),
  mutant(
    'disabled-actor-acts',
    'a delegated token is rejected while its actor is disabled',
    edit('api/iam/tokens/access-tokens.ts', ' && subjectsOf(act).every(isActive)', ''),
  ),
  mutant(
    'delegated-token-creates-key',
    'a delegated token cannot create a key for its subject',
    edit('core/iam/policy/credentials.ts', 'if (presented.isDelegated)', 'if (false)'),
  ),
  mutant(
    'restart-forgets-cut-audit',
    'a restarted node keeps the checkpoint which proves that its audit log was cut',
    edit('actors/iam/audit/checkpointer.ts', '!this.#deps.chain.contradicts(checkpoint)', 'true'),
  ),
  mutant(
    'steps-unlimited',
    "a tenant's policy cannot make a decision or a change take long",
    edit('core/iam/step-limit.ts', '  stepsLeft -= steps\n', ''),
  ),
  mutant(
    'costly-rule-locks-out',
    "the system's administrator can delete a rule that is too costly to evaluate",
    edit('core/iam/decide.ts', '      mustDecide(snapshot, request)\n', '      false\n'),
  ),
  mutant(
    'deny-cannot-be-lifted',
    'the last administrator can delete every deny that it may impose on itself',
    edit('core/iam/policy/lockout.ts', 'touches(ESSENTIAL_UNDER_DENY,', 'touches(ESSENTIAL,'),
  ),
  mutant(
    'range-lacks-id',
    'a range does not evade a deny that tests whether a value of its keys exists',
    edit('core/iam/condition.ts', '  resource.end !== undefined &&\n', '  false &&\n'),
  ),
  mutant(
    'tenant-acts-for-superior',
    "a tenant's administrator cannot act for an account that has a role at a higher level",
    edit(
      'core/iam/policy/credentials.ts',
      'if (requirements.length > 0) requireAll',
      'if (false) requireAll',
    ),
  ),
  mutant(
    'decisions-share-no-budget',
    'a tenant cannot stop a node with many decisions, each of which is within its own limit',
    edit('core/iam/decision-budget.ts', 'used < MAX_CALL_STEPS ?', 'true ?'),
  ),
  mutant(
    'scope-hash-trusted',
    "a tenant's rule is not evaluated for a request outside its scope, even if the hashes of both collide",
    edit(
      'core/iam/grants.ts',
      'isInScope(request.resource, grant.scope) && grant.matches(request)',
      'grant.matches(request) && isInScope(request.resource, grant.scope)',
    ),
  ),
  mutant(
    'change-outlasts-dismissal',
    'no change is committed after its author has lost the permission for it',
    edit(
      'api/iam/state/policy-cache.ts',
      'this.whenCurrent(reauthorize)',
      'this.whenCurrent(() => success(undefined))',
    ),
  ),
  mutant(
    'audit-loss-imitated',
    'a query about any action leaves no record in the audit buffer for ever',
    edit(
      'core/iam/audit/buffer.ts',
      '({ kind }: AuditRecord): boolean => kind !== LOSS_RECORD.kind',
      '({ action }: AuditRecord): boolean => action !== LOSS_RECORD.action',
    ),
  ),
  mutant(
    'delegation-lacks-address',
    'the conditions on a delegation see the address of its actor',
    edit('api/iam/tokens/audited-service.ts', 'this.#source || undefined', 'undefined'),
  ),
  mutant(
    'login-with-old-epoch',
    'a session that begins after a revocation is valid, through whichever node it begins',
    edit('api/iam/tokens/federation.ts', 'if (verified.ok && (await', 'if (false && (await'),
  ),
  mutant(
    'sessions-without-limit',
    'a principal that logs in again and again stops getting sessions',
    edit('api/iam/tokens/service.ts', '!this.#deps.limits.admitSession(principal)', 'false'),
  ),
  mutant(
    'revoked-keys-fill-account',
    'an account that a thief has filled with keys gets a new one after a revocation',
    edit('api/iam/tokens/credentials.ts', '|| !this.#isRevoked(old))', '|| true)'),
  ),
  mutant(
    'huge-subject-accepted',
    'a record cannot name a federated subject that no issuer may send',
    edit('core/iam/unmatchable.ts', '- 1 > MAX_SUBJECT_LENGTH ||', '< 0 ||'),
  ),
  mutant(
    'starting-node-refuses',
    'a call to a starting node waits for the policy',
    edit('api/iam/gate.ts', 'if (firstLoad)', 'if (false)'),
  ),
]
