/** Parses the JSON input of `plasma actor call`. */

import { NodeError } from '../../node/error.ts'
import { chunksOf } from '../flaredb/input.ts'
import { decodeUtf8 } from '../output.ts'

/** More than a node accepts. */
const MAX_INPUT_BYTES = 4 * 1024 * 1024

/** `-` is standard input. Returns undefined if there is no argument. */
export async function readInput(argument: string | undefined): Promise<unknown> {
  if (argument === undefined) return undefined
  const text = argument === '-' ? await readStandardInput() : argument
  try {
    return JSON.parse(text, rejectRounding)
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error
    const fix = `quote it for the shell, as in '{"amount": 5}' or '"text"'`
    throw new NodeError(`the input is not JSON (${error.message}); ${fix}`)
  }
}

function rejectRounding(_: string, value: unknown, context?: { source?: string }): unknown {
  const source = context?.source ?? ''
  if (!/^-?\d+$/.test(source) || Number.isSafeInteger(value)) return value
  throw new NodeError(`the number ${source} in the input would be rounded; pass it as a string`)
}

async function readStandardInput(): Promise<string> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of chunksOf('-')) {
    bytes += chunk.length
    if (bytes > MAX_INPUT_BYTES) throw new NodeError(`the input exceeds ${MAX_INPUT_BYTES} bytes`)
    chunks.push(chunk)
  }
  const text = decodeUtf8(Buffer.concat(chunks))
  if (text === undefined) throw new NodeError('the input is not valid UTF-8')
  return text
}
