/** The browsers of one run. It gives each its platform, and knows when they have got all that they will get. */

import type { BrowserClient } from '../../../src/client/browser/client.ts'
import type { BrowserPlatform, SocketEvents } from '../../../src/client/browser/platform.ts'
import { SILENT_MS } from '../../../src/client/browser/socket.ts'
import type { ClientIdentity } from '../../../src/core/durable/types.ts'
import { RandomStream } from '../../engine/world/random.ts'
import type { ScheduledEvent, Scheduler } from '../../engine/world/scheduler.ts'
import type { World } from '../../engine/world/world.ts'
import type { RecordingClient } from '../client.ts'
import type { FaultyServices, FaultyTransport } from '../faulty-transport.ts'
import type { Level } from '../levels.ts'
import type { CommittedStates } from '../states.ts'
import { childId } from '../story/journal.ts'
import type { SimulatedUser } from '../types.ts'
import { RecordingBrowser } from './client.ts'
import { type Caller, socketServices } from './services.ts'
import { SimulatedSocket } from './socket.ts'
import { Traffic } from './traffic.ts'

const QUIET = { node: '', kind: 'browser.quiet' }

export interface BrowsersOptions extends FaultyServices {
  readonly world: World
  readonly level: Pick<Level, 'accept' | 'pushUs'>
  readonly committed: CommittedStates
}

/** The client that opens a browser. */
export interface Owner {
  readonly client: string
  readonly owner: RecordingClient
  readonly transport: FaultyTransport
  readonly timeoutMs: number
}

interface Page extends Owner, Caller {
  readonly user: string
  readonly timing: RandomStream
  idOf(label: string): number
}

export class Browsers {
  readonly #options: BrowsersOptions
  readonly #scheduler: Scheduler
  /** Those that their clients have not closed. */
  readonly #sockets = new Set<SimulatedSocket>()
  readonly #timers = new Set<() => void>()
  #quiet: ScheduledEvent | undefined
  #isUsed = false

  constructor(options: BrowsersOptions) {
    this.#options = options
    this.#scheduler = options.world.scheduler
  }

  /** The IDs of its messages follow from `id`. */
  open(owner: Owner, id: number, endUser: SimulatedUser | undefined): BrowserClient {
    const { world, journal } = this.#options
    const identity = identityOf(endUser)
    const counts = new Map<string, number>()
    const idOf = (label: string): number => {
      const count = counts.get(label) ?? 0
      counts.set(label, count + 1)
      return childId(id, label, count)
    }
    const timing = new RandomStream(id ^ world.randomness.seed)
    const user = identity.user ? ` as ${identity.user.id}` : ''
    const page = { ...owner, identity, user, timing, idOf, calls: new Map() }
    const platform: BrowserPlatform = {
      openSocket: (_, events) => this.#openSocket(page, events),
      // There are no heartbeats, so that an idle run stays idle. A socket that is cut tells its client itself.
      after: (ms, callback) => (ms === SILENT_MS ? () => {} : this.#startTimer(ms, callback)),
      nowMs: () => Math.floor(this.#scheduler.nowUs / 1000),
      random: () => timing.uint32(),
    }
    this.#isUsed = true
    return new RecordingBrowser({ ...page, journal }, platform)
  }

  /** Something has happened that may lead to pushes. */
  readonly noteActivity = (): void => {
    if (this.#sockets.size === 0) return
    const scheduler = this.#scheduler
    scheduler.cancel(this.#quiet)
    this.#quiet = scheduler.at(scheduler.nowUs + this.#options.level.pushUs, QUIET, () => {}, 0)
  }

  onExit(): void {
    for (const socket of this.#sockets) socket.checkNode()
  }

  /** Describes what has yet to happen. */
  unsettled(): string[] {
    if (!this.#isUsed) return []
    const sockets = [...this.#sockets]
    const followed = sockets.flatMap(({ traffic }) => [...traffic.followed.values()])
    if (this.#timers.size > 0 || sockets.some(({ isEstablished }) => !isEstablished))
      return ['a browser was still connecting']
    if (followed.length > 0 && this.#quiet?.run !== undefined)
      return ['a browser was still receiving']
    const open = new Set(followed.map(({ connection }) => connection))
    return this.#options.committed
      .connections()
      .filter(({ id }) => !open.has(id))
      .map(({ actor, id }) => `${actor} still had the connection ${id}, whose client had left`)
  }

  #openSocket(page: Page, events: SocketEvents): SimulatedSocket {
    const { tasks, journal, level } = this.#options
    const traffic = new Traffic(journal, page.client, page.user)
    const closed = tasks.hold()
    const socket = new SimulatedSocket(events, {
      ...{ ...this.#options, ...page, scheduler: this.#scheduler, traffic },
      accept: () => level.accept(page.timing),
      servicesAt: (endpoint) => socketServices(endpoint, page, this.#options),
      onMessage: () => {
        page.owner.setListening(traffic, traffic.followed.size > 0)
        this.noteActivity()
      },
      onClosed: () => {
        page.owner.setListening(traffic, false)
        this.#sockets.delete(socket)
        closed()
      },
    })
    this.#sockets.add(socket)
    return socket
  }

  #startTimer(ms: number, callback: () => void): () => void {
    const cancel = this.#options.tasks.after(ms * 1000, 'timer', () => {
      this.#timers.delete(cancel)
      callback()
    })
    this.#timers.add(cancel)
    return () => this.#timers.delete(cancel) && cancel()
  }
}

function identityOf(user: SimulatedUser | undefined): ClientIdentity {
  if (user === undefined) return {}
  const { id, claims } = typeof user === 'string' ? { id: user, claims: {} } : user
  if (typeof id !== 'string' || id === '')
    throw new TypeError('browser() takes the ID of a user, { id, claims }, or nothing')
  return { user: { id, claims: JSON.stringify({ ...claims, sub: id }) } }
}
