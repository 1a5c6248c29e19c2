/** The text's page. `?owner=NAME` opens the text of another user. */

import * as Y from 'yjs'
import { client, user } from '../../web/page/session.ts'
import { sync } from '../sync.ts'
import type { text } from '../text.ts'
import { bind, layerOf, type Selection, selectionOf } from './editor.ts'

/** Keeps a drag of the mouse well below `users.requestsPerSecond`. */
const SELECTION_MS = 50

const find = <T extends HTMLElement>(selector: string) => document.querySelector(selector) as T
const textarea = find<HTMLTextAreaElement>('textarea')
const form = find<HTMLFormElement>('form')
const status = find('[role=status]')

const owner = new URLSearchParams(location.search).get('owner') ?? user
const actor = client.actor<typeof text>('text', owner)
const doc = new Y.Doc()
/** Who is here, by connection. */
let present = new Map<string, string>()
const selections = new Map<string, Selection>()
let announceSelection = (): void => {}

function edit(): Promise<void> {
  bind(textarea, doc)
  doc.on('update', drawSelections)
  return sync(client, owner, doc, {
    onLoaded() {
      textarea.disabled = false
    },
    onStatus(result) {
      if (result instanceof Error) status.textContent = `Not saved: ${result.message}`
      else status.textContent = result === 'saved' ? 'Saved' : 'Saving…'
      // Unsaved edits exist only in this tab.
      window.onbeforeunload = result === 'saved' ? null : (event) => event.preventDefault()
    },
  })
}

async function shareSelections(): Promise<void> {
  const connection = await client.join<typeof text>('text', owner)
  let isDue = false
  announceSelection = () => {
    if (isDue) return
    isDue = true
    setTimeout(() => {
      isDue = false
      connection.broadcast('selection', selectionOf(textarea, doc))
    }, SELECTION_MS)
  }
  textarea.addEventListener('selectionchange', announceSelection)
  announceSelection()
  for await (const { data, from } of connection) {
    if (from !== undefined) selections.set(from.connection, data)
    drawSelections()
  }
}

async function showPeople(): Promise<void> {
  for await (const people of client.watch<typeof text>('text', owner).people()) {
    const before = present
    present = new Map(people.present.map(({ id, name }) => [id, name]))
    for (const id of before.keys()) if (!present.has(id)) selections.delete(id)
    find('#present').replaceChildren(...[...present.values()].sort().map(chipOf))
    find('#guests').replaceChildren(...people.guests.map(removeButtonOf))
    drawSelections()
    // Broadcasts are not stored, so a page that joins has missed the last one.
    announceSelection()
  }
}

function drawSelections(): void {
  const layers = [...present].flatMap(([id, name]) => {
    const selection = selections.get(id)
    const layer = selection && layerOf(selection, doc, name)
    return layer ? colored(layer, name) : []
  })
  find('#selections').replaceChildren(...layers)
}

function chipOf(name: string): HTMLElement {
  const chip = document.createElement('li')
  chip.append(name)
  return colored(chip, name)
}

function removeButtonOf(guest: string): HTMLElement {
  const button = document.createElement('button')
  button.type = 'button'
  button.append(`Remove ${guest}`)
  button.onclick = () => actor.remove(guest).catch(report)
  return button
}

function colored(element: HTMLElement, name: string): HTMLElement {
  const hue = [...name].reduce((sum, letter) => (sum * 47 + letter.charCodeAt(0)) % 360, 0)
  element.style.setProperty('--color', `hsl(${hue} 65% 42%)`)
  return element
}

function report(error: Error): void {
  status.textContent = error.message
}

find('h1').textContent = `${owner}’s text`
form.hidden = owner !== user
form.onsubmit = (event) => {
  event.preventDefault()
  actor.invite(form.guest.value).then(() => form.reset(), report)
}

Promise.all([edit(), shareSelections(), showPeople()]).catch((error) => {
  textarea.disabled = true
  find('#present').replaceChildren()
  find('#selections').replaceChildren()
  report(error)
})
