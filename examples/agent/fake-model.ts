/** A stand-in for an OpenAI-compatible API. It calls a tool if the prompt has the word "time" or an email address. */

import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'

interface Message {
  readonly role: string
  readonly content: string
  readonly tool_calls?: { id: string }[]
  readonly tool_call_id?: string
}

/** `pace` is awaited before each piece of an answer. */
export async function startFakeModel(
  port: number,
  pace: (piece: number, closed: AbortSignal) => Promise<unknown> = () => sleep(60),
) {
  const server = createServer(async (request, response) => {
    const { messages = [] } = (await json(request).catch(() => ({}))) as { messages?: Message[] }
    if (!isValid(messages)) return void response.writeHead(400).end('invalid messages')
    const closed = new AbortController()
    response.on('close', () => closed.abort())
    response.writeHead(200, { 'content-type': 'text/event-stream' })
    for (const [i, delta] of answerTo(messages.at(-1) as Message).entries()) {
      await pace(i, closed.signal)
      if (closed.signal.aborted) return
      response.write(`data: ${JSON.stringify({ choices: [{ index: 0, delta }] })}\n\n`)
    }
    response.end('data: [DONE]\n\n')
  })
  await once(server.listen(port, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/v1`
  return { url, close: () => server.close().closeAllConnections() }
}

/** Like the real API, it wants each tool call to be followed by its result. */
const isValid = (messages: Message[]): boolean =>
  messages.length > 0 &&
  [...messages, undefined].every(
    (message, i) => message?.tool_call_id === messages[i - 1]?.tool_calls?.[0]?.id,
  )

function answerTo({ role, content }: Message): object[] {
  if (role === 'tool') return say(`The tool says: ${content}`)
  const to = content.split(/\s/).find((word) => word.includes('@'))
  if (to !== undefined) return call('send_email', { to, body: 'Hello!' })
  if (/\btime\b/i.test(content)) return call('get_time', {})
  return say(
    `You wrote ${content.length} characters. I am only a stand-in for a model, so this is all ` +
      'that I can say about them. But ask me for the time, or to write to bob@example.com, ' +
      'and I will use a tool. You can also stop me, or reload the page while I am writing.',
  )
}

const say = (text: string): object[] => text.split(/(?= )/).map((content) => ({ content }))

function call(name: string, input: object): object[] {
  const pieces = JSON.stringify(input).match(/.{1,8}/g) ?? []
  return [
    { id: `call_${crypto.randomUUID()}`, type: 'function', function: { name, arguments: '' } },
    ...pieces.map((piece) => ({ function: { arguments: piece } })),
  ].map((part) => ({ tool_calls: [{ index: 0, ...part }] }))
}
