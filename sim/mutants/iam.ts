/** Bugs planted in what IAM keeps and decides by, caught by the runs in which doors ask it. */

import { edit, type Mutant } from './mutant.ts'

const planted = (name: string, breaks: string, ...edits: Mutant['edits']): Mutant => ({
  name,
  breaks,
  edits,
  suite: 'iam',
})

export const IAM_MUTANTS: readonly Mutant[] = [
  planted(
    'audit-answers-early',
    'acknowledged audit records are durable',
    edit('actors/iam/audit/actor.ts', 'caller.reply(state.seq)', 'caller.replyNow(state.seq)'),
  ),
  planted(
    'audit-signed-early',
    'a checkpoint is published only after the records that it signs are durable',
    edit(
      'actors/iam/audit/checkpoints.ts',
      'this.#context.whenDurable(() => this.#publish(checkpoint))',
      'this.#publish(checkpoint)',
    ),
  ),
  planted(
    'record-after-change',
    'an administrative change and its record are one transaction',
    edit(
      'api/iam/state/record-store.ts',
      'const ops = rows.value.map((row) =>',
      "const apart = rows.value.filter(({ key }) => key.startsWith('iam-audit/'))\n    const ops = rows.value.filter((row) => !apart.includes(row)).map((row) =>",
    ),
    edit(
      'api/iam/state/record-store.ts',
      'if (!written.ok) done(written)',
      'if (written.ok) this.#group.write([], apart.map((row) => putOf(row.key, row.value as Bytes)), attempt, () => {})\n      if (!written.ok) done(written)',
    ),
  ),
  planted(
    'change-sent-twice',
    'a change whose reply was lost is not retried, because the retry would report a failure',
    edit('api/iam/state/system-group.ts', "status === 'refused'", "status !== 'written'"),
  ),
  planted(
    'chain-by-memory',
    'the next record follows the last that is there: another leader may have taken another one than was tried',
    edit(
      'actors/iam/rows.ts',
      'export function accompanying(',
      'let tried: ChainHead | undefined\nexport function accompanying(',
    ),
    edit(
      'actors/iam/rows.ts',
      'const link = note && linkOf({ seq: records, hash }, note, rows)',
      'const link = note && linkOf(tried?.seq === records ? tried : { seq: records, hash }, note, rows)\n  tried = link && headOf(link)',
    ),
  ),
  planted(
    'policy-of-any-age',
    'a node makes no decisions with a stale policy',
    edit('api/iam/state/policy-cache.ts', 'ageMs <= this.#maxStalenessMs', 'ageMs < Infinity'),
  ),
  planted(
    'tokens-without-policy',
    'a node that does not know who is who calls no good token over',
    edit('api/iam/tokens/mint.ts', 'if (!policy.isKnown) return UNKNOWN\n', ''),
  ),
  planted(
    'revocation-not-written',
    'a revocation that was answered is kept, and heard of by all nodes',
    edit(
      'api/iam/tokens/revoker.ts',
      'good({ ...decided.value, value: undefined })',
      'good({ rows: [], value: undefined })',
    ),
  ),
  planted(
    'session-end-ignored',
    'the access tokens of a session end with it',
    edit(
      'core/iam/token/revocation.ts',
      '(sid !== undefined && revocations.isRevoked(sid))',
      'sid === jti',
    ),
  ),
  planted(
    'refresh-twice',
    'a refresh token whose successor was used is good for nothing',
    edit(
      'core/iam/token/session.ts',
      'generation === session.generation - 1 && isFresh',
      'generation < session.generation && isFresh',
    ),
  ),
  planted(
    'reuse-without-end',
    'a session ends when an old refresh token of it is used',
    edit(
      'api/iam/tokens/sessions.ts',
      "const ended = await this.end(token.session, 'reused')",
      'const ended = good(undefined)',
    ),
  ),
  planted(
    'keyring-overwritten',
    'all nodes make one first key',
    edit('api/iam/tokens/keyring.ts', 'const found = now ?? ring', 'const found = ring'),
  ),
  planted(
    'revocations-cleared-early',
    'a revocation is kept for as long as what it takes back could be used',
    edit(
      'api/iam/tokens/revoker.ts',
      'this.#agedRevocations(), clock.wallMs(), CLEARED',
      'book.revokedIds(), Infinity, CLEARED',
    ),
  ),
]
