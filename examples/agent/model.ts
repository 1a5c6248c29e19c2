/** Streams an answer from an OpenAI-compatible API. Every node needs MODEL_KEY in its environment. */

import { ApplicationError, defineEffect, z } from 'plasma-cluster/actors'
import { type Message, message, type ToolCall } from './history.ts'
import { TOOLS } from './tools.ts'

const { MODEL_URL = 'http://127.0.0.1:8001/v1', MODEL = 'fake' } = process.env

interface Delta {
  readonly content?: string | null
  readonly tool_calls?: { index: number; id?: string; function?: Partial<ToolCall> }[]
}

export const complete = defineEffect({
  name: 'complete',
  input: z.array(message),
  output: message.omit({ role: true }),
  chunk: z.string(),
  timeoutMs: 300_000,
  retry: { attempts: 4 },
  secrets: ['MODEL_KEY'],
  async run(messages, { publish, secrets, signal }) {
    const response = await fetch(`${MODEL_URL}/chat/completions`, {
      method: 'POST',
      headers: { authorization: `Bearer ${secrets.MODEL_KEY}`, 'content-type': 'application/json' },
      body: JSON.stringify(requestOf(messages)),
      signal,
    })
    let content = ''
    let call: ToolCall | undefined
    for await (const delta of deltasOf(response)) {
      if (delta.content) publish(delta.content)
      content += delta.content ?? ''
      const part = delta.tool_calls?.find(({ index }) => index === 0)
      if (part === undefined) continue
      call ??= { id: part.id ?? '', name: part.function?.name ?? '', arguments: '' }
      call.arguments += part.function?.arguments ?? ''
    }
    return { content, call }
  },
})

function requestOf(history: Message[]) {
  const messages = history.flatMap(({ role, content, call }, i): object[] => {
    if (call !== undefined) {
      const { id, ...called } = call
      return [{ role, content, tool_calls: [{ id, type: 'function', function: called }] }]
    }
    if (role !== 'tool') return role === 'error' ? [] : [{ role, content }]
    // The API refuses a result without its call, which may be on the page before.
    return i === 0 ? [] : [{ role, content, tool_call_id: history[i - 1]?.call?.id }]
  })
  const tools = [...TOOLS].map(([name, { description, input }]) => ({
    type: 'function',
    function: { name, description, parameters: z.toJSONSchema(input) },
  }))
  return { model: MODEL, messages, tools, parallel_tool_calls: false, stream: true }
}

/** Reads server-sent events. It throws if they break off, so that half an answer is never stored. */
async function* deltasOf(response: Response): AsyncGenerator<Delta> {
  const { ok, status, body } = response
  if (!ok || body === null) {
    const problem = `the model's API answered ${status}: ${(await response.text()).slice(0, 200)}`
    throw status === 429 || status >= 500
      ? new Error(problem)
      : new ApplicationError('refused', problem)
  }
  let rest = ''
  for await (const text of body.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines.filter((line) => line.startsWith('data:'))) {
      const data = line.slice('data:'.length).trim()
      if (data === '[DONE]') return
      yield JSON.parse(data).choices[0]?.delta ?? {}
    }
  }
  throw new Error('the answer has broken off')
}
