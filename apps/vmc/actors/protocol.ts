/**
 * The messages between a VM, the scheduler and a host.
 *
 * A *run* is one attempt to run a VM on one host, or to erase its disk. A VM has at most one, and
 * begins the next only after the host has sent `ended`. That is why it never runs on two hosts.
 */

import {
  ApplicationError,
  type DurableContext,
  declareDurableActor,
  z,
} from 'plasma-cluster/actors'

/** These keep the states and the calls within the size limits of durable actors. */
export const MAX_HOSTS = 256
export const MAX_RUNS_PER_HOST = 128
export const MAX_ERROR_LENGTH = 200

export const MAX_CPUS = 255
export const MIN_MEMORY_MIB = 16
export const MAX_MEMORY_MIB = 4 * 1024 * 1024

/** A retry would come after later messages, and could then apply to the next run. */
export const NO_RETRY = { attempts: 1 }

export const SCHEDULER_KEY = 'main'
export const DISK_KINDS = ['local', 'shared', 'ephemeral'] as const

export const name = z
  .string()
  .regex(
    /^[a-z0-9][a-z0-9._-]{0,62}$/,
    'use up to 63 lowercase letters, digits, dots, underscores and hyphens, starting with a letter or digit',
  )
export const id = z.string().regex(/^[0-9a-f]{32}$/)
export const count = z.number().int().nonnegative()
export const errorText = z.string().max(MAX_ERROR_LENGTH)
export const consoleInput = z.base64().max(1024)

export const spec = z.object({
  image: name,
  cpus: count.min(1).max(MAX_CPUS),
  memoryMiB: count.min(MIN_MEMORY_MIB).max(MAX_MEMORY_MIB),
  disk: z.enum(DISK_KINDS),
})
export type Spec = z.output<typeof spec>

export const resources = z.object({ cpus: count, memoryMiB: count })
export type Resources = z.output<typeof resources>

export const stopMode = z.enum(['graceful', 'force'])
export type StopMode = z.output<typeof stopMode>

/** What an agent needs to begin a run. */
export const assignment = resources.extend({
  runId: id,
  task: z.enum(['boot', 'erase']),
  disk: z.object({ kind: spec.shape.disk, id: z.string() }),
  /** Null if the disk must exist already. */
  image: name.nullable(),
})
export type Assignment = z.output<typeof assignment>

export const vmMessages = declareDurableActor('vm', {
  placed: z.object({ host: name }),
  unplaced: z.object({ reason: z.string(), hostRemoved: z.boolean() }),
  started: z.void(),
  hostChanged: z.object({ up: z.boolean() }),
  output: z.base64(),
  /** The run's process does not exist, and will never be started. */
  ended: z.object({
    /** `interrupted` means stopped on request, fenced or withdrawn. */
    outcome: z.enum(['completed', 'failed', 'interrupted']),
    error: errorText.nullable(),
    hasDisk: z.boolean(),
  }),
})
export type Ended = z.output<typeof vmMessages.inputs.ended>

/** Returns the key of the actor that sent the message. Throws unless it has the given kind. */
export function senderKey(context: Pick<DurableContext, 'sender'>, kind: string): string {
  if (context.sender?.kind === kind) return context.sender.key
  throw new ApplicationError('wrong-sender', `only a ${kind} actor may send this message`)
}
