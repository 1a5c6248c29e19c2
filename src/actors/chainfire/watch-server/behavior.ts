/**
 * The actor that serves the watch streams of one thread: it listens to the hubs of the groups that are
 * watched here, for as long as they are, and turns what the watch machine wants known into questions to
 * the group. Streams come by lines, which are addresses of outsiders.
 */

import { must } from '../../../base/assert.ts'
import { WatchSet } from '../../../core/watch/set.ts'
import type { WatchEffect, WatchResponse } from '../../../core/watch/types.ts'
import type { Actor, ActorKind, AskOutcome, Context, Input } from '../../../runtime/actor.ts'
import { type Address, address } from '../../../runtime/address.ts'
import type { Message } from '../../../runtime/message.ts'
import type {
  WatchDeliver,
  WatchHistoryIs,
  WatchLineMessage,
  WatchListen,
  WatchOpen,
  WatchOpenedStream,
  WatchPreviousAre,
  WatchRevisions,
  WatchStatusIs,
} from '../../../wire/messages/watch.ts'
import type { TreeOptions } from '../../options.ts'
import { WATCH_DOOR, WATCH_HUB } from '../watch-hub/behavior.ts'
import { isLineKind, tellSet } from './streams.ts'

/** A lost subscription is renewed, a failed question asked again, this often. */
const LISTEN_MS = 1000
const RETRY_MS = 200

/** All streams of one face. */
interface Line {
  readonly at: Address
  readonly group: string
  /** The number of what opened it, and of the last thing that it said. */
  readonly opening: number
  heard: number
  /** By the line's own number for each. */
  readonly streams: Map<number, Stream>
}

interface Stream {
  readonly line: Line
  readonly number: number
  /** In the set. */
  readonly id: number
}

/**
 * Lines outlive a door that throws: the kind remembers who they are, so that the next life can tell
 * them to come back. Nothing else passes from one life to the next.
 */
export function watchDoorKind(options: TreeOptions): ActorKind {
  const lines = new Map<string, Map<string, Address>>()
  return {
    kind: WATCH_DOOR,
    create: (at) => {
      const known = lines.get(at.key) ?? new Map<string, Address>()
      lines.set(at.key, known)
      return new WatchDoor(Number(at.key), options, known)
    },
  }
}

class WatchDoor implements Actor {
  readonly #shard: number
  readonly #options: TreeOptions
  readonly #known: Map<string, Address>
  /** By group. */
  readonly #watched = new Map<string, WatchSet>()
  readonly #lines = new Map<string, Line>()
  readonly #streams = new Map<number, Stream>()
  #lastId = 0

  constructor(shard: number, options: TreeOptions, known: Map<string, Address>) {
    this.#shard = shard
    this.#known = known
    this.#options = options
  }

  receive(input: Input, context: Context): void {
    switch (input.type) {
      case 'start':
        this.#lose([...this.#known.values()], context)
        context.setTimer('listen', LISTEN_MS)
        context.setTimer('progress', this.#options.limits.watchProgressMs)
        return
      case 'timer':
        this.#timer(input.name, context)
        return
      case 'missed':
        if (isLineKind(input.kind)) this.#lose([...input.from.values()], context)
        else for (const group of this.#watched.keys()) this.#listen(group, true, context)
        return
      case 'message':
        if (isLineKind(input.message.kind)) {
          this.#said(input.message as WatchLineMessage, input.from, context)
        } else this.#hub(input.message, input.from, context)
        return
      case 'answer':
        this.#answered(input.tag, input.outcome, context)
        return
      default:
        return
    }
  }

  inspect(): object {
    const watchers = [...this.#watched.values()].map((set) => set.watcherCount)
    return {
      streams: this.#streams.size,
      watchers: watchers.reduce((sum, count) => sum + count, 0),
    }
  }

  #timer(name: string, context: Context): void {
    if (name === 'listen') {
      for (const group of this.#watched.keys()) this.#listen(group, true, context)
      context.setTimer('listen', LISTEN_MS)
    } else if (name === 'retry') {
      for (const [group, set] of this.#watched) this.#perform(group, set.retry(), context)
    } else {
      for (const [group, set] of this.#watched) this.#perform(group, set.progressTick(), context)
      context.setTimer('progress', this.#options.limits.watchProgressMs)
    }
  }

  #said(said: WatchLineMessage, from: Address, context: Context): void {
    if (said.kind === 'watch.open' && said.anew) this.#begin(said, from, context)
    const line = this.#lines.get(from.key)
    if (line === undefined || said.number !== line.heard + 1) return
    line.heard = said.number
    if (said.kind === 'watch.open') {
      for (const opened of said.streams) this.#open(line, opened, context)
      return
    }
    const stream = line.streams.get(said.stream)
    if (stream === undefined) return
    if (said.kind === 'watch.close') {
      this.#close(stream)
      if (line.streams.size === 0) this.#forget(line, context)
    } else {
      const set = must(this.#watched.get(line.group), 'an open line has its set')
      this.#perform(line.group, tellSet(set, stream.id, said), context)
    }
  }

  /** A line that says nothing yet. */
  #begin({ number, group }: WatchOpen, at: Address, context: Context): void {
    const before = this.#lines.get(at.key)
    if (before !== undefined) this.#forget(before, context)
    this.#lines.set(at.key, { at, group, opening: number, heard: number - 1, streams: new Map() })
    this.#known.set(at.key, at)
    if (this.#watched.has(group)) return
    const maxResponseBytes = this.#options.limits.watchResponseBytes
    this.#watched.set(group, new WatchSet({ maxResponseBytes }))
    this.#listen(group, true, context)
  }

  #open(line: Line, opened: WatchOpenedStream, context: Context): void {
    const set = must(this.#watched.get(line.group), 'an open line has its set')
    const id = ++this.#lastId
    const stream = { line, number: opened.stream, id }
    line.streams.set(opened.stream, stream)
    this.#streams.set(id, stream)
    set.open(id, opened.window)
    const effects = [
      ...opened.creates.flatMap((request) => set.create(id, request)),
      ...opened.cancels.flatMap((watchId) => set.cancel(id, watchId)),
    ]
    this.#perform(line.group, effects, context)
  }

  #close({ line, number, id }: Stream): void {
    this.#watched.get(line.group)?.close(id)
    line.streams.delete(number)
    this.#streams.delete(id)
  }

  #forget(line: Line, context: Context): void {
    for (const stream of line.streams.values()) this.#close(stream)
    this.#lines.delete(line.at.key)
    this.#known.delete(line.at.key)
    if ([...this.#lines.values()].some(({ group }) => group === line.group)) return
    this.#watched.delete(line.group)
    this.#listen(line.group, false, context)
  }

  /** Something that these lines said did not get here, or an earlier life knew them: they come back. */
  #lose(lines: readonly Address[], context: Context): void {
    for (const at of lines) {
      const line = this.#lines.get(at.key)
      if (line !== undefined) this.#forget(line, context)
      context.sendNow(at, { kind: 'watch.lost' })
    }
  }

  #hub(message: Message, from: Address, context: Context): void {
    const set = this.#watched.get(from.key)
    if (set === undefined) return
    if (message.kind === 'watch.hello') {
      this.#listen(from.key, true, context)
    } else if (message.kind === 'watch.status') {
      this.#perform(from.key, set.status((message as WatchStatusIs).status), context)
    } else if (message.kind === 'watch.revisions') {
      const { revisions, term } = message as WatchRevisions
      const effects = revisions.flatMap(({ revision, events }) =>
        set.revisionApplied(revision, term, events),
      )
      this.#perform(from.key, effects, context)
    }
  }

  #listen(group: string, on: boolean, context: Context): void {
    const listen: WatchListen = { kind: 'watch.listen', shard: this.#shard, on }
    context.sendNow(address(context.self.node, WATCH_HUB, group), listen)
  }

  #perform(group: string, effects: readonly WatchEffect[], context: Context): void {
    const told = new Map<Line, WatchDeliver & { streams: number[]; responses: WatchResponse[] }>()
    for (const effect of effects) {
      if (effect.type !== 'deliver') {
        this.#ask(group, effect, context)
        continue
      }
      const { line, number } = must(this.#streams.get(effect.stream), 'only what is open is told')
      let deliver = told.get(line)
      if (deliver === undefined) {
        deliver = { kind: 'watch.deliver', opening: line.opening, streams: [], responses: [] }
        told.set(line, deliver)
      }
      deliver.streams.push(number)
      deliver.responses.push(effect.response)
    }
    for (const [{ at }, deliver] of told) context.sendNow(at, deliver)
  }

  #ask(group: string, effect: Exclude<WatchEffect, { type: 'deliver' }>, context: Context): void {
    const { ticket, ...request } = effect.request
    const message = { kind: `watch.${effect.type}`, ...request }
    const tag = `${effect.type} ${ticket} ${group}`
    const { requestTimeoutMs } = this.#options.limits
    const to = address(context.self.node, 'raft-group', group)
    context.ask(to, message, { tag, timeoutMs: requestTimeoutMs, now: true })
  }

  #answered(tag: string, outcome: AskOutcome, context: Context): void {
    const [type, ticketText, group = ''] = tag.split(' ')
    const set = this.#watched.get(group)
    if (set === undefined) return
    const kind = outcome.ok ? outcome.message.kind : ''
    const ticket = Number(ticketText)
    if (outcome.ok && type === 'history' && kind === 'watch.history-is') {
      const { answer } = outcome.message as WatchHistoryIs
      this.#perform(group, set.history(ticket, answer), context)
    } else if (outcome.ok && type === 'previous' && kind === 'watch.previous-are') {
      const { values } = outcome.message as WatchPreviousAre
      this.#perform(group, set.previous(ticket, values), context)
    } else {
      context.setTimer('retry', RETRY_MS)
    }
  }
}
