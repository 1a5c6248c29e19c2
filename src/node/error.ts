/**
 * A problem that the operator can fix, and that stops a node or an offline command. The message is
 * one line that says what failed, where, and how to fix it.
 */

export class NodeError extends Error {
  override readonly name = 'NodeError'
}
