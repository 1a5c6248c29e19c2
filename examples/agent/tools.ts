/** What the model may do. A real tool would call an API, and pass it the signal and the idempotency key. */

import {
  ApplicationError,
  defineEffect,
  type EffectContext,
  type ResultError,
  z,
} from 'plasma-cluster/actors'
import { type ToolCall, text, toolCall } from './history.ts'

interface Tool<Input> {
  readonly description: string
  readonly input: z.ZodType<Input>
  readonly needsApproval: boolean
  run(input: Input, context: EffectContext): Promise<string>
}

const getTime: Tool<object> = {
  description: 'Returns the current time in UTC.',
  input: z.object({}),
  needsApproval: false,
  run: async () => new Date().toUTCString(),
}

const sendEmail: Tool<{ to: string; body: string }> = {
  description: 'Sends an email.',
  input: z.object({ to: z.string(), body: z.string() }),
  needsApproval: true,
  run: async ({ to }) => `Sent to ${to}.`,
}

export const TOOLS = new Map<string, Tool<unknown>>([
  ['get_time', getTime],
  ['send_email', sendEmail],
])

export const needsApproval = ({ name }: ToolCall): boolean =>
  TOOLS.get(name)?.needsApproval === true

export const runTool = defineEffect({
  name: 'run-tool',
  input: toolCall,
  output: text,
  async run(call, context) {
    const tool = TOOLS.get(call.name)
    if (tool === undefined) throw new ApplicationError('unknown-tool', 'there is no such tool')
    return tool.run(parse(tool, call.arguments), context)
  },
})

/** After a timeout or a cancellation, the model must not assume that no email was sent. */
export const describeFailure = ({ isUndetermined, message }: ResultError): string =>
  `${isUndetermined ? 'The outcome is unknown' : 'It has failed'}: ${message}`

/** A retry cannot repair the model's mistake, but the model can once it is told. */
function parse(tool: Tool<unknown>, json: string): unknown {
  try {
    return tool.input.parse(JSON.parse(json || '{}'))
  } catch (error) {
    throw new ApplicationError('invalid-arguments', (error as Error).message)
  }
}
