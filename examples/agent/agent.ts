/** An AI agent for each user. It streams its answers, calls tools, waits for approvals, and can be cancelled. */

import {
  ApplicationError,
  collection,
  type DurableContext,
  defineDurableActor,
  handler,
  query,
  z,
} from 'plasma-cluster/actors'
import { latest, type Message, message, text } from './history.ts'
import { complete } from './model.ts'
import { describeFailure, needsApproval, runTool } from './tools.ts'

const collections = { history: collection(message, { key: z.int() }) }
const state = z.object({
  /** The effect in progress. A page shows a stream only while this is its ID. */
  running: z.int().nullable().default(null),
  /** The message whose tool call waits for the user. */
  waiting: z.int().nullable().default(null),
  /** How often the model may still be asked for this prompt, so that it cannot call tools forever. */
  stepsLeft: z.int().default(0),
})
type Context = DurableContext<never, typeof collections>

/** Stores a message, and starts what follows from it. */
function add(agent: z.output<typeof state>, context: Context, { role, content, call }: Message) {
  const { history } = context.collections
  const id = history.count()
  history.put(id, { role, content, call })
  agent.running = agent.waiting = null
  if (call !== undefined) {
    if (agent.stepsLeft === 0) add(agent, context, { role: 'tool', content: 'Stopped.' })
    else if (needsApproval(call)) agent.waiting = id
    else agent.running = context.run(runTool, call, { onResult: 'toolRan' })
  } else if ((role === 'user' || role === 'tool') && agent.stepsLeft > 0) {
    agent.stepsLeft--
    agent.running = context.run(complete, latest(history), { onResult: 'answered' })
  }
}

export const agent = defineDurableActor({
  kind: 'agent',
  state,
  collections,
  authorize: ({ user, key }) => key === user.id,
  handlers: {
    ask: handler(text, (state, content, context) => {
      if (state.running !== null || state.waiting !== null) throw new ApplicationError('busy')
      state.stepsLeft = 10
      add(state, context, { role: 'user', content })
    }),
    /** It names the message, so that a late click cannot approve another call. */
    decide: handler(z.object({ id: z.int(), approve: z.boolean() }), (state, input, context) => {
      const call = context.collections.history.get(input.id)?.call
      if (input.id !== state.waiting || !call) throw new ApplicationError('already-decided')
      state.waiting = null
      if (input.approve) state.running = context.run(runTool, call, { onResult: 'toolRan' })
      else add(state, context, { role: 'tool', content: 'The user has declined.' })
    }),
    cancel: handler(z.void(), (state, _, context) => {
      state.stepsLeft = 0
      if (state.running !== null) context.cancel(state.running)
      if (state.waiting !== null) add(state, context, { role: 'tool', content: 'Stopped.' })
    }),
    view: query(z.int().optional(), ({ running, waiting }, before, { collections }) => {
      return { running, waiting, messages: latest(collections.history, before) }
    }),
  },
  results: {
    answered: {
      of: complete,
      run(state, result, context) {
        if (result.ok) add(state, context, { role: 'assistant', ...result.value })
        else add(state, context, { role: 'error', content: `No answer: ${result.error.message}` })
      },
    },
    toolRan: {
      of: runTool,
      run(state, result, context) {
        const content = result.ok ? result.value : describeFailure(result.error)
        add(state, context, { role: 'tool', content })
      },
    },
  },
})
