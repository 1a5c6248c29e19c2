/**
 * Keeps a bounded number of files open for reads in the background, so that most reads need no
 * `open` and no `close`.
 *
 * Opening and closing happen in the thread pool too, because either can wait for a slow disk.
 * Closing the last descriptor of a removed file, for example, frees all its blocks.
 */

import { close, open } from 'node:fs'
import { promisify } from 'node:util'
import { Fifo } from '../../base/fifo.ts'

interface OpenFile {
  readonly fd: Promise<number>
  /** Set once `fd` has resolved. */
  openFd?: number
  reads: number
  /** Set once the file is to be closed after its last read. */
  closing?: PromiseWithResolvers<void>
}

/** Tries to begin an operation, and returns false if that has to wait for a read to end. */
type TryStart = () => boolean

export class OpenFiles {
  readonly #maxFiles: number
  /** The files by path, with the least recently read one first. */
  readonly #files = new Map<string, OpenFile>()
  /** Operations begin in the order of their calls, so `close` never overtakes a read. */
  readonly #waiting = new Fifo<TryStart>()

  constructor(maxFiles: number) {
    this.#maxFiles = maxFiles
  }

  /**
   * Calls `read` with a descriptor that stays open until `read` has settled. Rejects if the file
   * cannot be opened.
   */
  use<T>(path: string, read: (fd: number) => Promise<T>): Promise<T> {
    return new Promise((resolve) =>
      this.#enqueue(() => {
        const file = this.#files.get(path) ?? this.#open(path)
        if (file !== undefined) resolve(this.#read(path, file, read))
        return file !== undefined
      }),
    )
  }

  /**
   * Returns the descriptor of a file that is open now, for a read that blocks. It counts as used.
   */
  peek(path: string): number | undefined {
    const file = this.#files.get(path)
    if (file === undefined) return undefined
    this.#files.delete(path)
    this.#files.set(path, file)
    return file.openFd
  }

  /** Closes a file once its earlier reads have ended. Never rejects. */
  close(path: string): Promise<void> {
    return new Promise((resolve) =>
      this.#enqueue(() => {
        const file = this.#files.get(path)
        if (file?.reads) file.closing ??= Promise.withResolvers()
        resolve(file?.closing?.promise ?? this.#closeIdle(path))
        return true
      }),
    )
  }

  /** Closes all files, after the reads that were requested so far. */
  closeAll(): void {
    this.#enqueue(() => {
      for (const [path, { reads }] of this.#files) if (reads === 0) void this.#closeIdle(path)
      return this.#files.size === 0
    })
  }

  #enqueue(attempt: TryStart): void {
    this.#waiting.push(attempt)
    this.#startWaiting()
  }

  #startWaiting(): void {
    while (this.#waiting.peek()?.()) this.#waiting.shift()
  }

  /**
   * Opens a file. At the limit, it first closes the least recently read idle file, or returns
   * undefined if none is idle.
   */
  #open(path: string): OpenFile | undefined {
    const openFile = (): Promise<number> => promisify(open)(path, 'r')
    if (this.#files.size < this.#maxFiles) return { fd: openFile(), reads: 0 }
    const [idle] = this.#files.entries().find(([, { reads }]) => reads === 0) ?? []
    return idle === undefined ? undefined : { fd: this.#closeIdle(idle).then(openFile), reads: 0 }
  }

  async #read<T>(path: string, file: OpenFile, read: (fd: number) => Promise<T>): Promise<T> {
    this.#files.delete(path)
    this.#files.set(path, file)
    file.reads += 1
    try {
      file.openFd ??= await file.fd
      return await read(file.openFd)
    } catch (error) {
      // The next read opens the file again, because the cause may have passed by then.
      void this.close(path)
      throw error
    } finally {
      file.reads -= 1
      if (file.reads === 0) file.closing?.resolve(this.#closeIdle(path))
      this.#startWaiting()
    }
  }

  /** Errors are ignored, because nothing was written through the descriptor. */
  async #closeIdle(path: string): Promise<void> {
    const file = this.#files.get(path)
    this.#files.delete(path)
    await file?.fd.then(promisify(close)).catch(() => {})
  }
}
