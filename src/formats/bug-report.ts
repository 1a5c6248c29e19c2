/**
 * One node's part of a bug report, and the rules that keep secrets, stored keys and stored values
 * out of it. See docs/guides/troubleshooting.md#report-a-bug.
 *
 * Any text that users' data can reach may quote that data, as the message of an exception often
 * does. So the rules for logs list what is kept, and a field that is added later is left out until
 * someone lists it here.
 */

/** The longest CPU profile that a report may ask for. */
export const MAX_PROFILE_SECONDS = 30

/** One node's part of a report. The node sends it as JSON, compressed with gzip. */
export interface NodeDiagnostics {
  readonly versions: object
  readonly config: object
  /** The node's `/status`, with its findings. */
  readonly status: object | undefined
  /** In the text format of Prometheus. */
  readonly metrics: string | undefined
  /** The latest lines, as JSON. */
  readonly log: readonly string[]
  /** V8's CPU profiles, by the number of the thread. */
  readonly profiles: Readonly<Record<number, object>>
  /** What could not be collected. */
  readonly missing: readonly string[]
}

const REMOVED = '(removed)'

const words = (text: string): ReadonlySet<string> => new Set(text.split(/\s+/))

/** The fields of log lines whose text names a part of the cluster or of a program, and no data. */
const NAME_FIELDS = words(`time node peer member members missing leader store group role state cause
  subject call method rule step order transport relay address host client file kind handler effect
  queue namespace hash applied needRestart clusterId version until port http links advertised`)

/** The messages whose `reason` or `error` is about the network, the disk or the balancer. */
const EXPLAINED = new Set([
  'link is down',
  'a link was refused',
  'cannot resolve a bootstrap host; will retry',
  'cannot update a file; continuing without it',
  'cannot reload certificates; keeping the old ones',
  'scheduled backup failed',
  'a backup file cannot be deleted',
  'replica move started',
  'replica move cancelled',
  'region merge started',
  'split abandoned',
])

/** The actors of the base. In a program of runtime actors, all others run the user's code. */
const BASE_ACTOR = /^[^/]+\/(raft-group|membership|node-health-monitor|failure-detector)\//

/**
 * The place in a stack frame of Node or of Plasma. Nothing else of a frame is kept, because the
 * message of an exception can have lines that look like frames.
 */
const PLACE = /^\s*at .*?(node:[a-z_/]+|(?<=\/)src\/[a-z0-9/-]+\.[jt]s)(:\d+:\d+)\)?$/
const TIME = /^\d{4}-\d\d-\d\dT[\d:.]+Z$/
const ERROR_NAME = /^[A-Z]\w*Error\b|^Error\b/

/**
 * Returns a line of a node's log without what may be data, or undefined if it is not such a line.
 * With `hasUserActors`, the lines of actors may have been written by a user's code.
 */
export function redactLogLine(line: string, hasUserActors: boolean): string | undefined {
  const fields = parseObject(line)
  if (typeof fields?.level !== 'number' || typeof fields.msg !== 'string') return undefined
  const { actor, msg } = fields
  if (hasUserActors && typeof actor === 'string' && !BASE_ACTOR.test(actor)) {
    const kind = actor.split('/').slice(0, 2).join('/')
    // The user's fields can replace all others except `actor`.
    const [level, time] = [Math.min(fields.level, 60), TIME.exec(`${fields.time}`)?.[0]]
    return JSON.stringify({ level, time, actor: kind, msg: REMOVED, stack: framesOf(fields.stack) })
  }
  const kept = Object.entries(fields).map(([name, value]) => [name, redactField(name, value, msg)])
  // The last line of a node that cannot start may quote its config.
  return JSON.stringify({ ...Object.fromEntries(kept), msg: fields.fatal ? REMOVED : msg })
}

function redactField(name: string, value: unknown, message: string): unknown {
  if (value === null || typeof value === 'number' || typeof value === 'boolean') return value
  if (message === 'raft configuration changed' && name === 'configuration') return value
  const isText = [value].flat().every((each) => typeof each === 'string')
  if (isText && (NAME_FIELDS.has(name) || (name === 'actor' && `${value}`.split('/').length > 2)))
    return value
  if (isText && (name === 'reason' || name === 'error') && EXPLAINED.has(message)) return value
  const stack = typeof value === 'string' ? value : (value as { stack?: unknown }).stack
  return (['stack', 'error', 'reason'].includes(name) && framesOf(stack)) || REMOVED
}

/** Returns the class of an exception and the places in the code, but not its message. */
function framesOf(stack: unknown): string[] | undefined {
  if (typeof stack !== 'string') return undefined
  const places = stack.split('\n').flatMap((line) => PLACE.exec(line)?.slice(1).join('') ?? [])
  const kept = [...(ERROR_NAME.exec(stack) ?? []), ...places]
  return kept.length > 0 ? kept : undefined
}

function parseObject(line: string): Record<string, unknown> | undefined {
  try {
    return Object(JSON.parse(line))
  } catch {
    return undefined
  }
}

const SECRET_KEY = /secret$|ticket$|token$|password$|headers$|accessKeyId$/i
/** The user, the password and the query of a URL. */
const URL_SECRETS = /(?<=:\/\/)[^/@\s]*(?=@)|(?<=:\/\/\S*\?).*/g

/** Returns a config without the values of its secrets. The paths of files with secrets stay. */
export const redactConfig = (config: object): object =>
  copyWith(config, (key, value) => {
    if (value !== undefined && SECRET_KEY.test(key)) return REMOVED
    return typeof value === 'string' ? value.replace(URL_SECRETS, REMOVED) : value
  })

/** The findings whose text quotes an exception, or names an actor by its key. */
const QUOTING_CAUSES: readonly unknown[] = ['component-failed', 'collection-stalled']

/** Returns a report on a node or on the cluster without the texts that may quote data. */
export const redactStatus = (status: object): object =>
  copyWith(status, (key, value) => {
    if (key === 'fallen') return (value as string[]).map((each) => each.split('/')[0])
    if (key === 'stalledCollection' && value) return { ...value, reason: REMOVED }
    const isQuoting = QUOTING_CAUSES.includes(Object(value).cause)
    return isQuoting ? { ...Object(value), text: REMOVED } : value
  })

/** A profile names a regular expression by its source, and a `data:` module by its contents. */
export const redactProfile = (profile: object): object =>
  copyWith(profile, (key, value) => {
    if (key === 'functionName') return `${value}`.replace(/^RegExp: .*/s, 'RegExp')
    return key === 'url' ? `${value}`.replace(/^data:.*/s, 'data:') : value
  })

const copyWith = (object: object, replace: (key: string, value: unknown) => unknown): object =>
  JSON.parse(
    JSON.stringify(object, (key, value) =>
      typeof value === 'bigint' ? `${value}` : replace(key, value),
    ),
  )
