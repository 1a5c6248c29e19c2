/** What the model may do. A real tool would call an API, and pass it the idempotency key that `once` gives its function. */

import { tool } from 'ai'
import { type EffectContext, z } from 'plasma-cluster/actors'

/** The ID of a call is part of the model's saved response, so it is the same in the next attempt. */
export const toolsFor = ({ once }: Pick<EffectContext, 'once'>) => ({
  get_time: tool({
    description: 'Returns the current time in UTC.',
    inputSchema: z.object({}),
    execute: (_, { toolCallId }) => once(toolCallId, () => new Date().toUTCString()),
  }),
  send_email: tool({
    description: 'Sends an email.',
    inputSchema: z.object({ to: z.string(), body: z.string() }),
    execute: ({ to }, { toolCallId }) => once(toolCallId, () => `Sent to ${to}.`),
  }),
})
