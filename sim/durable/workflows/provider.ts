/**
 * The API behind the suite's effects. Like a payment provider, it remembers idempotency keys, and
 * rejects one that comes with another request. Each attempt also saves a value, which the later
 * attempts with that key must find, even in a retry of the run.
 */

import assert from 'node:assert/strict'
import { ApplicationError, type EffectContext } from 'plasma-cluster/actors'
import { PLANTED, type Work as Request } from './actors.ts'
import type { Work } from './run-checker.ts'

/** More than the default number of attempts, so that such an effect parks its run. */
const FAILED_ATTEMPTS = 9

type Attempt = Pick<EffectContext, 'idempotencyKey' | 'attempt' | 'save' | 'saved'>

export class Provider {
  readonly #works: ReadonlyMap<string, Work>
  /** The first request with each key. */
  readonly #requests = new Map<string, Request>()
  /** The keys under which an attempt has saved its value. */
  readonly #saved = new Set<string>()
  /** The keys whose effect has returned or refused, after which their values may be deleted. */
  readonly #ended = new Set<string>()

  constructor(works: ReadonlyMap<string, Work>) {
    this.#works = works
  }

  /** Throws an `AssertionError` if Plasma has broken a rule about keys. */
  async perform(request: Request, context: Attempt, delay: () => Promise<void>): Promise<string> {
    const { idempotencyKey, attempt } = context
    const { label, plan } = request
    const work = this.#works.get(label)
    const first = this.#requests.get(idempotencyKey) ?? request
    this.#requests.set(idempotencyKey, first)
    assert.ok(work, `${label} runs, but has not begun`)
    assert.equal(first.label, label, `${label} has no key of its own`)
    if (!work.isKeyConfirmed)
      assert.deepEqual(request, first, `one key of ${label} has come with two requests`)
    assert.ok(work.keys.includes(idempotencyKey), `${label} has a key with which it has not begun`)
    await this.#checkSaved(label, context)
    await delay()
    if (plan === 'bug' && attempt <= FAILED_ATTEMPTS) throw new Error(PLANTED)
    work.isDone = true
    this.#ended.add(idempotencyKey)
    if (plan === 'refuse' && idempotencyKey === work.keys[0]) throw new ApplicationError('refused')
    return label
  }

  async #checkSaved(label: string, { idempotencyKey, save, saved }: Attempt): Promise<void> {
    if (saved('label') === label) return
    const wasSaved = this.#saved.has(idempotencyKey)
    // An attempt that was superseded before it began may lack the value, but it cannot save.
    await save('label', label)
    assert.ok(!wasSaved || this.#ended.has(idempotencyKey), `${label} has lost its saved value`)
    this.#saved.add(idempotencyKey)
  }
}
