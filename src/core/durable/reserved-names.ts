/** What clients can name of every actor. The browser's client includes this file, so it imports nothing. */

/** The handlers that every actor has for operators. */
export const REPLAY = '$replay'
export const DISCARD = '$discard'
export const DELETE = '$delete'
/** Likewise every workflow. */
export const RETRY = '$retry'
/** The other handlers that a workflow lists are its signals. */
export const RUN_HANDLERS = [
  'start',
  'startWith',
  'cancel',
  'resume',
  'status',
  'view',
  'steps',
  'result',
]
export const RUN_STATUSES = ['running', 'parked', 'completed', 'failed', 'cancelled'] as const

/** The kind of the jobs that act on many actors. The nodes have it built in, and the names of its effects begin with this. */
export const BULK = 'plasma-bulk'

/** What `inspect` takes in place of the name of a collection. */
export const TASKS = '$tasks'
export const DEAD_LETTERS = '$dead-letters'
export const HISTORY = '$history'
