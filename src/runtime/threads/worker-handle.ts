/** The main thread's handle on one worker thread, from its start to its exit. */

import { MessageChannel, type MessagePort, receiveMessageOnPort } from 'node:worker_threads'
import { ActivitySlot } from './activity-slot.ts'
import type { WorkerTask } from './deps.ts'
import type { ControlResponse, ToMain, ToWorker } from './protocol.ts'
import type { SpareThread } from './spare-thread.ts'

export type NewTask = Omit<WorkerTask, 'main' | 'activity'>

export class WorkerHandle {
  /** Resolves when the shard serves clients, or when the thread ends. */
  readonly ready: Promise<void>
  /** Resolves when the thread has exited: with the reason of a crash, or undefined after a stop. */
  readonly ended: Promise<string | undefined>
  readonly slot = new ActivitySlot()
  readonly thread: SpareThread
  readonly #main: MessagePort
  readonly #pending = new Map<number, (response: ControlResponse) => void>()
  readonly #onMessage: (message: ToMain) => void
  #lastRequest = 0
  #isReady = false
  #resolveReady: () => void = () => {}
  #terminatedFor: string | undefined

  constructor(thread: SpareThread, task: NewTask, onMessage: (message: ToMain) => void) {
    const { port1, port2 } = new MessageChannel()
    this.thread = thread
    this.#main = port1
    this.#onMessage = onMessage
    this.ready = new Promise((resolve) => {
      this.#resolveReady = resolve
    })
    port1.on('message', (message: ToMain) => this.#dispatch(message))
    this.ended = this.#run({ ...task, main: port2, activity: this.slot.memory })
  }

  get isReady(): boolean {
    return this.#isReady
  }

  send(message: ToWorker, transfer: readonly (MessagePort | ArrayBuffer)[] = []): void {
    this.#main.postMessage(message, transfer)
  }

  terminate(reason: string): void {
    if (this.#terminatedFor !== undefined) return
    this.#terminatedFor = reason
    void this.thread.worker.terminate()
  }

  /** Never rejects. If the worker ends first, the result is an error response. */
  request(name: string, data: unknown): Promise<ControlResponse> {
    const id = ++this.#lastRequest
    return new Promise((resolve) => {
      this.#pending.set(id, resolve)
      this.send({ type: 'request', id, name, data })
    })
  }

  async #run(task: WorkerTask): Promise<string | undefined> {
    const { pool, worker } = this.thread
    const transferList = [task.main, ...task.mesh.map((channel) => channel.port)]
    let crash: string | undefined
    try {
      await pool.run(task, { transferList })
    } catch (error) {
      // Users' code can throw anything.
      crash = this.#terminatedFor ?? (error instanceof Error ? error.message : String(error))
      // Another thread may run the shard only after this one has exited.
      await worker.terminate()
    }
    await pool.destroy()
    this.#drainPort()
    this.#main.close()
    for (const resolve of this.#pending.values()) resolve({ ok: false, reason: 'the shard ended' })
    this.#pending.clear()
    this.#resolveReady()
    return crash
  }

  /** Messages that the worker sent before it exited may still be queued. */
  #drainPort(): void {
    for (;;) {
      const queued = receiveMessageOnPort(this.#main)
      if (queued === undefined) return
      this.#dispatch(queued.message as ToMain)
    }
  }

  #dispatch(message: ToMain): void {
    if (message.type === 'ready') {
      this.#isReady = true
      this.#resolveReady()
    }
    if (message.type !== 'response') {
      this.#onMessage(message)
      return
    }
    this.#pending.get(message.id)?.(message.response)
    this.#pending.delete(message.id)
  }
}
