/** The console's client of the node. It sends the viewer's token, which lasts as long as the tab. */

/** @typedef {import('../../../core/durable/operations.ts').LoadedKind} Kind */

const TOKEN = 'plasma-token'
const TIMEOUT_MS = 15_000

export const getToken = () => sessionStorage.getItem(TOKEN) ?? ''

/** The node's problem details, as an error. */
class Problem extends Error {
  /** @param {{ code: string, detail: string, thrown?: { name: string, code?: string } }} details */
  constructor({ code, detail, thrown }) {
    const label = `${thrown?.code ?? thrown?.name ?? code}: `
    super(detail.includes(label) ? detail : label + detail)
    this.code = code
  }
}

/** @param {unknown} error */
export const codeOf = (error) => (error instanceof Problem ? error.code : 'no-response')
/** @param {unknown} error */
export const messageOf = (error) =>
  error instanceof Problem || error instanceof SyntaxError
    ? error.message
    : `The node is not responding (${error}).`

/** For the pages that have no problem details. @type {Readonly<Record<number, string>>} */
const CODES = { 401: 'unauthenticated', 403: 'denied', 404: 'no-page' }

/** @param {string} url @param {RequestInit} init */
async function request(url, init) {
  const headers = getToken() === '' ? {} : { authorization: `Bearer ${getToken()}` }
  const signal = AbortSignal.timeout(TIMEOUT_MS)
  // Without a referrer, some browsers send "Origin: null".
  const response = await fetch(url, { headers, signal, referrerPolicy: 'same-origin', ...init })
  if (response.ok) return response
  if (response.headers.get('content-type')?.includes('problem'))
    throw new Problem(await response.json())
  throw new Problem({
    code: CODES[response.status] ?? 'unavailable',
    detail: await response.text(),
  })
}

/** @param {readonly string[]} path @param {Record<string, string>} query @param {RequestInit} init */
const send = (path, query, init) =>
  request(`v1/${path.map(encodeURIComponent).join('/')}?${new URLSearchParams(query)}`, init)

/** A page outside the API of actors. @param {string} path */
export const getPage = (path) => request(path, {})

/** Reloading drops all that the last viewer has seen. @param {string} token */
export function signIn(token) {
  sessionStorage.setItem(TOKEN, token)
  location.reload()
}

/** @param {readonly string[]} path @param {Record<string, string>} query */
export const get = async (path, query = {}) => (await send(path, query, {})).json()

/** Resolves with the reply, or undefined. @param {readonly string[]} path @param {string} body */
export async function post(path, body) {
  const response = await send(path, {}, { method: 'POST', body })
  return response.status === 204 ? undefined : response.json()
}

/**
 * Yields events until the stream ends. `EventSource` cannot send a token.
 * @param {readonly string[]} path @param {number} after @param {AbortSignal} signal
 */
export async function* events(path, after, signal) {
  const { body } = await send(path, { after: String(after) }, { signal })
  const reader = body?.pipeThrough(new TextDecoderStream()).getReader()
  for (let rest = ''; reader !== undefined; ) {
    const { done, value } = await reader.read()
    if (done) return
    const messages = (rest + value).split('\n\n')
    rest = messages.pop() ?? ''
    for (const message of messages) {
      const [, id, name, data = ''] =
        /^(?:id: (\S+)\n)?(?:retry: \d+\n)?event: (\S+)\ndata: (.*)/s.exec(message) ?? []
      if (name === '$error') throw new Problem(JSON.parse(data))
      if (name !== undefined) yield { number: Number(id), name, data }
    }
  }
}

/**
 * A value of the right shape, for the viewer to fill in.
 * @param {any} schema a JSON Schema, or undefined for no value @param {any} root what `$ref` starts at
 * @returns {unknown}
 */
export function sampleOf(schema, root, depth = 0) {
  if (schema === undefined || depth > 8) return undefined
  const inner = (/** @type {unknown} */ part) => sampleOf(part, root, depth + 1)
  const { $ref, type, properties = {}, required = [], minimum = 0, exclusiveMinimum = -1 } = schema
  const path = String($ref).split('/').slice(1)
  if ($ref) return inner(path.reduce((part, name) => part?.[name], root))
  for (const value of [schema.default, schema.const, schema.enum?.[0]]) {
    if (value !== undefined) return value
  }
  const choices = schema.anyOf ?? schema.oneOf
  if (choices) return inner(choices[0])
  if (type === 'array') return (schema.prefixItems ?? []).map(inner)
  if (type === 'number' || type === 'integer') return Math.max(0, minimum, exclusiveMinimum + 1)
  if (type !== 'object') return type === 'string' ? '' : type === 'boolean' ? false : null
  const names = Object.keys(properties).filter((name) => depth < 2 || required.includes(name))
  return Object.fromEntries(names.map((name) => [name, inner(properties[name])]))
}
