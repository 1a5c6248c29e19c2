/** `plasma actor`: calls, lists and inspects the actors that the nodes have loaded. */

import { type Command, Option } from 'commander'
import { ActorError, type InspectedActor } from '../../client/index.ts'
import { NodeError } from '../../node/error.ts'
import { parseCount, withConnectionFlags } from '../flags.ts'
import { useLocalNode } from '../local-node.ts'
import { EXIT, type Output, printNotice } from '../output.ts'
import { printActorError } from '../session.ts'
import { readInput } from './input.ts'
import { type Session, withActors } from './run.ts'

/** A terminal gets a table, which is built in memory. */
const TERMINAL_LIMIT = 100

export function defineCommand(actor: Command): void {
  withConnectionFlags(actor)
    .option('--timeout <seconds>', 'timeout per request, including retries', '10')
    .option('--json', 'print JSON, which is the default for a pipe')
    .hook('preAction', useLocalNode)
  actor
    .command('call')
    .description('Call a handler, and print its reply')
    .argument('<kind>')
    .argument('<key>')
    .argument('<handler>')
    .argument('[input]', 'a JSON value, or - to read it from standard input')
    .addOption(new Option('--node <name>', 'call the node-local actor on this node'))
    .addOption(
      new Option('--call-id <id>', 'repeat a call whose outcome was undetermined').conflicts(
        'node',
      ),
    )
    .action(withActors(call))
  actor
    .command('list')
    .description('List the loaded kinds and their handlers, or the keys of a durable kind')
    .argument('[kind]')
    .option('--prefix <text>', 'list only keys that start with this, such as ORG/PROJECT/')
    .option('--after <key>', 'list only greater keys')
    .option('--limit <keys>', `maximum number of keys (default: ${TERMINAL_LIMIT}; all as JSON)`)
    .action(withActors(list))
  actor
    .command('inspect')
    .description("Show a durable actor's state, timers, unsent messages and latest failures")
    .argument('<kind>')
    .argument('<key>')
    .action(withActors(inspect))
}

async function call(session: Session, kind: string, key: string, handler: string, text?: string) {
  const { actors, out, options } = session
  const input = await readInput(text)
  const reply = await (options.node === undefined
    ? actors.call(kind, key, handler, input, { callId: options.callId })
    : actors.callLocal(options.node, kind, key, handler, input))
  if (out.json) console.log(JSON.stringify(reply ?? null))
  else console.log(reply === undefined ? 'ok' : indentedJson(reply))
  return EXIT.ok
}

async function list(session: Session, kind?: string) {
  if (kind === undefined) return listKinds(session)
  const { actors, out, options } = session
  const byDefault = out.json ? Number.POSITIVE_INFINITY : TERMINAL_LIMIT
  const limit = options.limit === undefined ? byDefault : parseCount('--limit', options.limit)
  const rows: string[][] = []
  let count = 0
  for await (const key of actors.list(kind, options)) {
    if (++count > limit) break
    if (out.json) out.line({ kind, key })
    else rows.push([out.format(Buffer.from(key))])
  }
  if (rows.length > 0) out.table([['key', 'left']], rows)
  if (count === 0) {
    await checkLoaded(session, kind)
    out.print(`no actors of kind ${kind}${options.prefix ? ' with this prefix' : ''}`)
  }
  if (count > limit) printNotice('more actors available; raise --limit or use --after')
  return EXIT.ok
}

async function listKinds({ actors, out, options }: Session) {
  if ((options.prefix ?? options.after ?? options.limit) !== undefined) {
    throw new NodeError('--prefix, --after and --limit need a kind')
  }
  const kinds = await actors.kinds()
  if (out.json) for (const kind of kinds) out.line(kind)
  else if (kinds.length === 0)
    out.print('no actors are loaded; list their files under `actors` in the config')
  else {
    const rows = kinds.map(({ kind, durable, handlers }) => [
      kind,
      durable ? 'durable' : 'node-local',
      handlers.join(', '),
    ])
    printTable(out, ['kind', 'type', 'handlers'], rows)
  }
  return EXIT.ok
}

async function inspect(session: Session, kind: string, key: string) {
  const actor = await session.actors.inspect(kind, key)
  if (actor === undefined) {
    await checkLoaded(session, kind)
    printActorError(
      session.options,
      new ActorError('not-found', `${kind}/${key} has no stored state`),
    )
    return EXIT.notFound
  }
  if (session.out.json) session.out.line({ kind, key, ...actor })
  else printActor(session.out, actor)
  return EXIT.ok
}

/** Reads accept any kind, since its actors outlive its code. If they find none, it may be misspelled. */
async function checkLoaded({ actors }: Session, kind: string): Promise<void> {
  const loaded = (await actors.kinds()).map((each) => each.kind)
  if (loaded.includes(kind)) return
  throw new ActorError(
    'not-found',
    `there is no kind ${kind}; loaded: ${loaded.join(', ') || 'none'}`,
  )
}

function printActor(out: Output, actor: InspectedActor): void {
  const { state, stateVersion, timers, outbox, failures } = actor
  const time = (ms: number): string => new Date(ms).toJSON() ?? String(ms)
  console.log(`state, version ${stateVersion}:\n${indentedJson(state)}`)
  printTable(
    out,
    ['timer', 'id', 'due'],
    timers.map(({ name, id, dueMs }) => [name, id, time(dueMs)]),
  )
  printTable(
    out,
    ['unsent message', 'to'],
    outbox.map(({ handler, to }) => [handler, `${to.kind}/${to.key}`]),
  )
  printTable(
    out,
    ['failed handler', 'input', 'error', 'time'],
    failures.map(({ handler, input, message, atMs }) => [handler, input, message, time(atMs)]),
  )
}

/** Prints nothing if there are no rows. */
function printTable(out: Output, titles: readonly string[], rows: readonly string[][]): void {
  if (rows.length === 0) return
  out.table(
    titles.map((title) => [title, 'left']),
    rows.map((row) => row.map((cell) => out.format(Buffer.from(cell)))),
  )
}

/** Also escapes the control characters that JSON allows, which a terminal would interpret. */
const indentedJson = (value: unknown): string =>
  JSON.stringify(value, null, 2).replace(
    /[\u007f-\u009f\u202a-\u202e\u2066-\u2069]/g,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
