/** `plasma actor`: calls, lists and inspects the actors that the nodes have loaded. */

import { type Command, Option } from 'commander'
import { ActorError, type Actors, type InspectedActor } from '../../client/index.ts'
import { NodeError } from '../../node/error.ts'
import { MAX_TIMEOUT_SECONDS, parseCount, parseDurationMs, withConnectionFlags } from '../flags.ts'
import { chunksOf } from '../flaredb/input.ts'
import { useLocalNode } from '../local-node.ts'
import { decodeUtf8, EXIT, type Output, printNotice } from '../output.ts'
import {
  type ClusterFlags,
  connectOptionsOf,
  exitCodeOf,
  printActorError,
  withSession,
} from '../session.ts'

/** A terminal gets a table, which is built in memory. */
const TERMINAL_LIMIT = 100

interface Options extends ClusterFlags {
  readonly timeout: string
  readonly node?: string
  readonly callId?: string
  readonly prefix?: string
  readonly after?: string
  readonly limit?: string
  readonly collection?: string
}

interface Session {
  readonly actors: Actors
  readonly out: Output
  readonly options: Options
}

/** Wraps a command as a commander action. The command returns its exit code. */
const withActors = (run: (session: Session, ...args: string[]) => Promise<number>) =>
  withSession<Options>(
    async ({ client, out }, options, ...args) => {
      try {
        process.exitCode = await run({ actors: client.actors, out, options }, ...args)
      } catch (error) {
        if (error instanceof NodeError) throw new ActorError('invalid', error.message)
        if (!(error instanceof ActorError) || error.callId === undefined || options.json)
          throw error
        printActorError(options, error)
        console.error(`plasma: to apply it once, repeat the command with --call-id ${error.callId}`)
        process.exitCode = exitCodeOf(error)
      }
    },
    async (options) => ({
      timeoutMs: parseDurationMs('--timeout', options.timeout, MAX_TIMEOUT_SECONDS),
      ...(await connectOptionsOf(options)),
    }),
  )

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
    .description("Show a durable actor's state, collections, timers, unsent messages and failures")
    .argument('<kind>')
    .argument('<key>')
    .option('--collection <name>', 'show a page of the rows of this collection instead')
    .option('--after <key>', 'show only rows with greater keys, as JSON')
    .option('--limit <rows>', 'maximum number of rows, up to 1000 (default: 100)')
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
  if (rows.length > 0) out.table(['key'], rows)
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
  const { collection, after, limit } = session.options
  if (collection === undefined && (after ?? limit) !== undefined) {
    throw new NodeError('--after and --limit need --collection')
  }
  const actor = await session.actors.inspect(kind, key, {
    collection,
    after: (await readInput(after, '--after')) as never,
    limit: limit === undefined ? undefined : parseCount('--limit', limit),
  })
  if (actor === undefined) {
    await checkLoaded(session, kind)
    printActorError(
      session.options,
      new ActorError('not-found', `${kind}/${key} has no stored state`),
    )
    return EXIT.notFound
  }
  if (actor.page !== undefined) printRows(session.out, actor.page)
  else if (session.out.json) session.out.line({ kind, key, ...actor })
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

function printRows(out: Output, { rows, more }: Required<InspectedActor>['page']): void {
  const cells = rows.map(({ key, value }) => [JSON.stringify(key), JSON.stringify(value)])
  if (out.json) for (const row of rows) out.line(row)
  else if (rows.length === 0) out.print('no rows')
  else printTable(out, ['key', 'value'], cells)
  if (more) printNotice('more rows available; pass the last key to --after')
}

function printActor(out: Output, actor: InspectedActor): void {
  const { state, stateVersion, collections, timers, outbox, failures } = actor
  const time = (ms: number): string => new Date(ms).toJSON() ?? String(ms)
  console.log(`state, version ${stateVersion}:\n${indentedJson(state)}`)
  printTable(
    out,
    ['collection', 'rows'],
    collections.map(({ name, count }) => [name, `${count}`]),
  )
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
    titles,
    rows.map((row) => row.map((cell) => out.format(Buffer.from(cell)))),
  )
}

/** Also escapes the control characters that JSON allows, which a terminal would interpret. */
const indentedJson = (value: unknown): string =>
  JSON.stringify(value, null, 2).replace(
    /[\u007f-\u009f\u202a-\u202e\u2066-\u2069]/g,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )

/** More than a node accepts. */
const MAX_INPUT_BYTES = 4 * 1024 * 1024

/** `-` is standard input. Returns undefined if there is no argument. */
async function readInput(argument: string | undefined, what = 'the input'): Promise<unknown> {
  if (argument === undefined) return undefined
  const text = argument === '-' ? await readStandardInput() : argument
  try {
    return JSON.parse(text, rejectRounding)
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error
    const fix = `quote it for the shell, as in '{"amount": 5}' or '"text"'`
    throw new NodeError(`${what} is not JSON (${error.message}); ${fix}`)
  }
}

function rejectRounding(_: string, value: unknown, context?: { source?: string }): unknown {
  const source = context?.source ?? ''
  if (!/^-?\d+$/.test(source) || Number.isSafeInteger(value)) return value
  throw new NodeError(`the number ${source} in the input would be rounded; pass it as a string`)
}

async function readStandardInput(): Promise<string> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of chunksOf('-')) {
    bytes += chunk.length
    if (bytes > MAX_INPUT_BYTES) throw new NodeError(`the input exceeds ${MAX_INPUT_BYTES} bytes`)
    chunks.push(chunk)
  }
  const text = decodeUtf8(Buffer.concat(chunks))
  if (text === undefined) throw new NodeError('the input is not valid UTF-8')
  return text
}
