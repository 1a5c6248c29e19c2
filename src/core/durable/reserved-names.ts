/** What clients can name of every actor. The browser's client includes this file, so it imports nothing. */

/** The handlers that every actor has for operators. */
export const REPLAY = '$replay'
export const DISCARD = '$discard'
export const DELETE = '$delete'

/** What `inspect` takes in place of the name of a collection. */
export const TASKS = '$tasks'
export const DEAD_LETTERS = '$dead-letters'
export const HISTORY = '$history'
