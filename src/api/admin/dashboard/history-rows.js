/** Makes the rows of a timeline of an actor's history and a workflow's steps. */

import { formatDate } from './display.js'

/**
 * @typedef {import('./view.js').ActorId} ActorId
 * @typedef {import('./view.js').View} View
 * @typedef {import('../../../workflows/status.ts').StepStatus} Step
 * @typedef {{ key: number, value: any }} Entry
 * @typedef {{ actor: ActorId, handler?: string | undefined, atMs: number }} Peer
 * @typedef {object} Row
 * @property {string} id
 * @property {string} heading
 * @property {readonly string[]} notes
 * @property {string | undefined} error
 * @property {'work' | 'wait' | 'failed' | 'running' | 'cancelled'} style
 * @property {number} fromMs
 * @property {number} toMs
 * @property {boolean} isWork whether the time axis must show all of it
 * @property {boolean} [isNested]
 * @property {readonly Peer[]} causes
 * @property {readonly Peer[]} results
 * @property {readonly { id: string, name: string, isCause: boolean }[]} related runs of the same actor
 * @property {unknown} raw
 */

/** In order of time, with a step's attempts after it. @param {readonly Entry[]} entries @param {readonly Step[]} steps @param {number} nowMs */
export function rowsOf(entries, steps, nowMs) {
  const uses = entries.flatMap((entry) => tasksOf(entry).map((task) => ({ task, entry })))
  const byTask = Map.groupBy(uses, ({ task }) => task)
  /** @param {number | undefined} task */
  const entriesOf = (task) => byTask.get(task ?? -1)?.map(({ entry }) => entry) ?? []
  /** @param {Entry} entry */
  const rowOf = (entry) => entryRow(entry, tasksOf(entry).flatMap(entriesOf))
  const groups = steps.map((step) => {
    const attempts = entriesOf(step.task).map((entry) => ({ ...rowOf(entry), isNested: true }))
    return [stepRow(step, attempts.length > 0, nowMs), ...attempts]
  })
  const taken = new Set(groups.flat().map(({ id }) => id))
  const others = entries.filter(({ key }) => !taken.has(`${key}`))
  return [...groups, ...others.map((entry) => [rowOf(entry)])]
    .sort(([a], [b]) => (a?.fromMs ?? 0) - (b?.fromMs ?? 0))
    .flat()
}

/** The effects and requests that an entry starts, attempts or ends. @param {Entry} entry @returns {number[]} */
const tasksOf = ({ value }) => [value, ...(value.actions ?? [])].flatMap(({ task }) => task ?? [])

/** @param {Entry} entry @param {readonly Entry[]} relatives those that share a task with it @returns {Row} */
function entryRow({ key, value }, relatives) {
  const { heading, notes, ...raw } = value
  const { type, atMs, durationMs, handler, from, error, actions = [] } = raw
  const fromMs = type === 'attempt' ? atMs - durationMs : atMs
  return {
    id: `${key}`,
    heading,
    notes,
    error: error?.message ?? error,
    style: error ? 'failed' : 'work',
    fromMs,
    toMs: fromMs + durationMs,
    isWork: true,
    causes: from?.actor ? [{ actor: from.actor, handler, atMs }] : [],
    results: actions.flatMap((/** @type {any} */ { to, handler }) =>
      to ? [{ actor: to, handler, atMs }] : [],
    ),
    related: relatives
      .filter((each) => each.key !== key && each.value.type === 'run')
      .map((each) => ({ id: `${each.key}`, name: each.value.handler, isCause: each.key < key })),
    raw,
  }
}

/** @param {Step} step @param {boolean} hasAttempts @param {number} nowMs @returns {Row} */
function stepRow(step, hasAttempts, nowMs) {
  const { id, type, target = '', status, error, startedMs, dueMs } = step
  const { endedMs = Math.max(startedMs, nowMs) } = step
  const isWork = type === 'run' && !hasAttempts
  const style = status === 'completed' ? (isWork ? 'work' : 'wait') : status
  const notes = [
    status,
    dueMs !== undefined && `due ${formatDate(dueMs)}`,
    step.input !== undefined && `input ${JSON.stringify(step.input)}`,
    step.value !== undefined && `returns ${JSON.stringify(step.value)}`,
  ]
  const peer = peerOf(step)
  return {
    id: `step ${id}`,
    heading: `${id} · ${type} ${target === id ? '' : target}`.trim(),
    notes: notes.filter((note) => note !== false),
    error: error?.message,
    style,
    fromMs: startedMs,
    toMs: endedMs,
    isWork,
    causes: [],
    results: peer ? [peer] : [],
    related: [],
    raw: step,
  }
}

/** @param {Step} step @returns {Peer | undefined} */
function peerOf({ type, target = '', startedMs: atMs }) {
  const hasMethod = type === 'request' || type === 'send'
  if (!hasMethod && !['child', 'result', 'limit'].includes(type)) return undefined
  const pattern = hasMethod ? /^(.+?)\/(.*)\.(.+)$/s : /^(.+?)\/(.*)$/s
  const [, kind, key = '', handler] = pattern.exec(target) ?? []
  return kind ? { actor: { kind, key }, handler, atMs } : undefined
}

/** The view of a peer that opens the row at the other end. @param {'causes' | 'results'} side of that row @param {ActorId} self @param {Peer} peer @returns {View} */
export const viewOfPeer = (side, { kind, key }, { handler = '', atMs }) => ({
  [side]: `${kind}/${key}`,
  handler,
  at: `${atMs}`,
})

/**
 * The row that a view names. Entries have no IDs across actors, so this takes the nearest in time that involves the peer.
 * @param {readonly Row[]} rows @param {View} view
 */
export function rowOfView(rows, view) {
  if (view.entry) return rows.find(({ id }) => id === view.entry)
  const side = view.causes ? 'causes' : 'results'
  const matches = rows.flatMap((row) =>
    row[side]
      .filter(({ actor }) => `${actor.kind}/${actor.key}` === view[side])
      .filter(({ handler }) => !handler || !view.handler || handler === view.handler)
      .map(({ atMs }) => ({ row, lagMs: (atMs - Number(view.at)) * (side === 'causes' ? 1 : -1) })),
  )
  // A result that precedes its cause is possible only through an error of the clocks.
  const rank = (/** @type {{ lagMs: number }} */ { lagMs }) => (lagMs < 0 ? -lagMs * 1000 : lagMs)
  return matches.sort((a, b) => rank(a) - rank(b))[0]?.row
}
