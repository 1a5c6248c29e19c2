/**
 * Parses YAML into plain values, and maps paths to line numbers. Syntax errors throw `ConfigError`.
 */

import { isUtf8 } from 'node:buffer'
import { readFileSync } from 'node:fs'
import {
  type Document,
  isMap,
  isNode,
  isPair,
  isScalar,
  isSeq,
  LineCounter,
  parseDocument,
  visit,
} from 'yaml'
import { ConfigError, type ConfigProblem } from './problem.ts'

export interface ReadDocument {
  readonly values: unknown
  /** `file:line` of the value at this path, or of its nearest existing parent. */
  locate(path: readonly PropertyKey[]): string
}

export interface ReadOptions {
  /** The hint to add to syntax errors. */
  readonly fix?: string
  /** Transforms each string value. `location` is its `file:line`. */
  replace?(text: string, location: string): string
}

function readBytes(file: string, fixIfMissing: string | undefined): Buffer {
  try {
    return readFileSync(file)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    const message = code === 'ENOENT' ? 'file not found' : `cannot be read (${code})`
    const fix = code === 'ENOENT' ? fixIfMissing : 'check its permissions'
    throw new ConfigError([
      { location: file, path: '', message, ...(fix !== undefined && { fix }) },
    ])
  }
}

/** Throws `ConfigError` if the file cannot be read or is not valid UTF-8. */
export function readTextFile(file: string, fixIfMissing?: string): string {
  const bytes = readBytes(file, fixIfMissing)
  if (isUtf8(bytes)) return bytes.toString()
  const lines = bytes.toString('latin1').split('\n')
  const line = lines.findIndex((text) => !isUtf8(Buffer.from(text, 'latin1'))) + 1
  const problem = { location: `${file}:${line}`, path: '', message: 'not valid UTF-8' }
  throw new ConfigError([{ ...problem, fix: 'save the file as UTF-8' }])
}

export function readDocument(file: string, text: string, options: ReadOptions = {}): ReadDocument {
  const lines = new LineCounter()
  const document = parseDocument(text, { lineCounter: lines, logLevel: 'error' })
  const locationAt = (offset: number): string => `${file}:${lines.linePos(offset).line}`
  const { fix, replace } = options
  const problems = document.errors.map((error): ConfigProblem => {
    const message = error.message.split('\n')[0]?.replace(/ at line \d+.*$/, '') ?? error.code
    const location = locationAt(error.pos[0])
    return {
      location,
      path: '',
      message: `not valid YAML: ${message}`,
      ...(fix !== undefined && { fix }),
    }
  })
  if (problems.length > 0) throw new ConfigError(problems)
  if (replace !== undefined) {
    visit(document, {
      Scalar(_key, scalar) {
        if (typeof scalar.value !== 'string') return
        scalar.value = replace(scalar.value, locationAt(scalar.range?.[0] ?? 0))
      },
    })
  }
  return {
    values: valuesOf(file, document),
    locate: (path) => locationAt(offsetOf(document, path)),
  }
}

/** The top-level keys, also of a text that has syntax errors. */
export function topLevelKeys(text: string): Set<string> {
  const { contents } = parseDocument(text, { logLevel: 'silent' })
  const parsed = isMap(contents) ? contents.items.map(({ key }) => String(key)) : []
  return new Set([...parsed, ...(text.match(/^\w+(?=:)/gm) ?? [])])
}

/** Unresolved aliases and excessive aliasing are only detected here. */
function valuesOf(file: string, document: Document): unknown {
  try {
    return document.toJS()
  } catch (error) {
    const message = `not valid YAML: ${(error as Error).message}`
    throw new ConfigError([{ location: file, path: '', message }])
  }
}

/** The offset of the deepest existing element of the path. For a map entry, that of its key. */
function offsetOf(document: Document, path: readonly PropertyKey[]): number {
  let node: unknown = document.contents
  let offset = 0
  for (const step of path) {
    if (isMap(node)) {
      const pair = node.items.find((item) => isScalar(item.key) && item.key.value === step)
      if (!isPair(pair)) break
      if (isNode(pair.key) && pair.key.range) offset = pair.key.range[0]
      node = pair.value
    } else if (isSeq(node)) {
      node = node.items[Number(step)]
      if (isNode(node) && node.range) offset = node.range[0]
    } else break
  }
  return offset
}
