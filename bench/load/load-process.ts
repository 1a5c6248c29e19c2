/** Starts and controls load generator processes. */

import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { ownFile } from '../../src/config/own-files.ts'
import type { Job, JobResult } from './generator.ts'
import type { Said } from './serve.ts'
import type { StandingJob } from './standing.ts'
import type { StandingResult } from './standing-run.ts'

const ENDED = { error: 'the load generator exited' }

class LoadGenerator<Job extends object, Result> {
  readonly #child: ChildProcess

  protected constructor(script: string) {
    this.#child = fork(ownFile(script))
    process.once('exit', () => this.#child.kill('SIGKILL'))
  }

  /** Runs one job at a time. Rejects if a server closes a connection. */
  async run(job: Job): Promise<Result> {
    const over = new AbortController()
    const { signal } = over
    const said = Promise.race([
      once(this.#child, 'message', { signal }).then(([message]) => message as Said<Result>),
      once(this.#child, 'exit', { signal }).then(() => ENDED),
    ])
    this.#child.send(job)
    const outcome = await said.finally(() => over.abort())
    if ('error' in outcome) throw new Error(`the load was aborted: ${outcome.error}`)
    return outcome.result
  }

  end(): void {
    this.#child.kill()
  }
}

/** Generates unary calls. */
export class LoadProcess extends LoadGenerator<Job, JobResult> {
  constructor() {
    super('bench/load/generator.ts')
  }
}

/** Generates streaming calls. */
export class StandingLoad extends LoadGenerator<StandingJob, StandingResult> {
  constructor() {
    super('bench/load/standing.ts')
  }
}

/** A unary and a streaming generator. */
export class Loads {
  readonly calls = new LoadProcess()
  readonly standing = new StandingLoad()

  end(): void {
    this.calls.end()
    this.standing.end()
  }
}
