/** The chat's page. `?room=NAME` selects the room, and `?endpoints=URL,…` the nodes. */

import { connect } from 'plasma-cluster/browser'

const LOCAL_NODES = [2379, 2479, 2579].map((port) => `http://127.0.0.1:${port}`)

const query = new URLSearchParams(location.search)
const key = query.get('room') ?? 'lobby'
const endpoints = query.get('endpoints')?.split(',') ?? LOCAL_NODES
const client = connect({ endpoints, timeoutMs: 60_000 })
// In TypeScript, `actor<typeof room>` types the calls.
const room = client.actor('room', key)

const form = document.querySelector('form')
const button = form.querySelector('button')
const list = document.querySelector('ol')
const status = document.querySelector('[role=status]')

function show({ name, text }) {
  const item = document.createElement('li')
  item.textContent = `${name}: ${text}`
  list.append(item)
}

function report(error) {
  status.textContent = error.message
}

// One message at a time, because concurrent calls are not ordered.
form.addEventListener('submit', async (event) => {
  event.preventDefault()
  const message = { name: form.author.value, text: form.text.value }
  form.text.value = ''
  button.disabled = true
  await room.say(message).catch(report)
  button.disabled = false
})

async function follow() {
  const { messages, lastEvent } = await room.join()
  list.replaceChildren()
  for (const message of messages) show(message)
  button.disabled = false
  try {
    for await (const { data } of client.subscribe('room', key, { after: lastEvent })) show(data)
  } catch (error) {
    if (error.code !== 'fell-behind') throw error
    await follow()
  }
}

follow().catch(report)
