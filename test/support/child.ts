/** Child processes for tests, with captured output and guaranteed cleanup. */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'

export interface ChildOptions {
  readonly cwd?: string
  readonly env?: Readonly<Record<string, string | undefined>>
  /** Passes a pipe that makes a `plasma` child exit when this process dies, even by SIGKILL. */
  readonly exitWithParent?: boolean
  /** Signals also reach the child's descendants, as they do from a terminal. */
  readonly group?: boolean
}

export interface Exit {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
}

export class Child {
  readonly process: ChildProcess
  readonly lines: string[] = []
  /** Resolves when the process has exited and all its output is read. */
  readonly exit: Promise<Exit>
  readonly #listeners = new Set<(line: string) => void>()
  readonly #group: boolean

  constructor(program: string, args: readonly string[], options: ChildOptions = {}) {
    this.#group = options.group ?? false
    this.process = spawn(program, args, {
      cwd: options.cwd,
      detached: this.#group,
      env: {
        ...withoutTestContext(),
        ...(options.exitWithParent ? { PLASMA_PARENT_FD: '3' } : {}),
        ...options.env,
      },
      stdio: options.exitWithParent ? ['pipe', 'pipe', 'pipe', 'pipe'] : ['pipe', 'pipe', 'pipe'],
    })
    running.add(this)
    const reading = [this.process.stdout, this.process.stderr].map(async (stream) => {
      if (stream === null) return
      for await (const line of createInterface({ input: stream })) this.#addLine(line)
    })
    this.exit = this.#waitForExit(reading)
  }

  get pid(): number {
    return this.process.pid ?? -1
  }

  get output(): string {
    return this.lines.join('\n')
  }

  /**
   * Waits for the first matching line, including earlier output. Rejects on timeout or if the
   * process exits first.
   */
  waitForLine(pattern: RegExp, timeoutMs: number): Promise<string> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(
        () =>
          end(
            new Error(`no line matched ${pattern} within ${timeoutMs} ms; output:\n${this.output}`),
          ),
        timeoutMs,
      )
      const end = (result: string | Error): void => {
        clearTimeout(timer)
        this.#listeners.delete(onLine)
        if (typeof result === 'string') resolve(result)
        else reject(result)
      }
      const onLine = (line: string): void => {
        if (pattern.test(line)) end(line)
      }
      this.#listeners.add(onLine)
      for (const line of this.lines) onLine(line)
      this.exit.then(({ code, signal }) =>
        end(
          new Error(`exited (${code ?? signal}) before a line matched ${pattern}:\n${this.output}`),
        ),
      )
    })
  }

  kill(signal: NodeJS.Signals): void {
    const { pid } = this.process
    if (this.#group && pid !== undefined && running.has(this)) process.kill(-pid, signal)
    else this.process.kill(signal)
  }

  /** Sends `signal`, then SIGKILL after `graceMs`. */
  async stop(signal: NodeJS.Signals = 'SIGTERM', graceMs = 10_000): Promise<Exit> {
    if (this.process.exitCode !== null || this.process.signalCode !== null) return this.exit
    this.kill(signal)
    const timer = setTimeout(() => this.kill('SIGKILL'), graceMs)
    const exit = await this.exit
    clearTimeout(timer)
    return exit
  }

  async #waitForExit(reading: readonly Promise<void>[]): Promise<Exit> {
    const [code, signal] = await Promise.race([
      once(this.process, 'exit'),
      once(this.process, 'error').then(([error]) => {
        this.#addLine(String(error))
        return [127, null]
      }),
    ])
    running.delete(this)
    await Promise.all(reading)
    return { code, signal }
  }

  #addLine(line: string): void {
    this.lines.push(line)
    for (const listener of this.#listeners) listener(line)
  }
}

const running = new Set<Child>()
// Kill any remaining children when the test process exits.
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

export interface ProgramResult {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

/** Runs a program to completion, with a timeout. */
export async function runProgram(
  program: string,
  args: readonly string[],
  options: ChildOptions & { readonly input?: string; readonly timeoutMs?: number } = {},
): Promise<ProgramResult> {
  const child = spawn(program, args, {
    cwd: options.cwd,
    env: { ...withoutTestContext(), ...options.env },
    timeout: options.timeoutMs ?? 20_000,
    killSignal: 'SIGKILL',
  })
  child.stdin.on('error', () => {})
  child.stdin.end(options.input ?? '')
  let stdout = ''
  let stderr = ''
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    stdout += text
  })
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr += text
  })
  const [code] = await once(child, 'close')
  return { code, stdout, stderr }
}

/** Prevents a child from acting as a subprocess of the test runner. */
function withoutTestContext(): NodeJS.ProcessEnv {
  const { NODE_TEST_CONTEXT: _outer, ...rest } = process.env
  return rest
}
