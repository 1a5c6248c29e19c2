/** A memory store whose operations complete only when the test requests it. */

import type { LogOp } from '../../../src/storage/raft-log.ts'
import type { Callback, StoreOp } from '../../../src/storage/store.ts'
import { MemoryStore } from '../../support/memory-store.ts'

export class SlowStore extends MemoryStore {
  readonly #tasks: (() => void)[]
  /** The ops of each commit so far, in order. */
  readonly commits: (readonly (StoreOp | LogOp)[])[] = []

  constructor() {
    const tasks: (() => void)[] = []
    super((task) => tasks.push(task))
    this.#tasks = tasks
  }

  override commit(ops: readonly StoreOp[], done: Callback<void>): void {
    this.commits.push(ops)
    super.commit(ops, done)
  }

  override writeLog(ops: readonly LogOp[], done: Callback<void>): void {
    this.commits.push(ops)
    super.writeLog(ops, done)
  }

  /** Completes the pending operations in order. Returns false if there were none. */
  completePending(): boolean {
    const tasks = this.#tasks.splice(0)
    for (const task of tasks) task()
    return tasks.length > 0
  }

  get waiting(): number {
    return this.#tasks.length
  }
}
