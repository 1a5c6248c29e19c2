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
  /** Transforms each string value. `where` is its `file:line`. */
  replace?(text: string, where: string): string
}

function readBytes(file: string, fixIfMissing: string | undefined): Buffer {
  try {
    return readFileSync(file)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    const what = code === 'ENOENT' ? 'file not found' : `cannot be read (${code})`
    const fix = code === 'ENOENT' ? fixIfMissing : 'check its permissions'
    throw new ConfigError([{ where: file, path: '', what, ...(fix !== undefined && { fix }) }])
  }
}

/** Throws `ConfigError` if the file cannot be read or is not valid UTF-8. */
export function readTextFile(file: string, fixIfMissing?: string): string {
  const bytes = readBytes(file, fixIfMissing)
  if (isUtf8(bytes)) return bytes.toString()
  const lines = bytes.toString('latin1').split('\n')
  const line = lines.findIndex((text) => !isUtf8(Buffer.from(text, 'latin1'))) + 1
  const problem = { where: `${file}:${line}`, path: '', what: 'not valid UTF-8' }
  throw new ConfigError([{ ...problem, fix: 'save the file as UTF-8' }])
}

export function readDocument(file: string, text: string, options: ReadOptions = {}): ReadDocument {
  const lines = new LineCounter()
  const document = parseDocument(text, { lineCounter: lines })
  const at = (offset: number): string => `${file}:${lines.linePos(offset).line}`
  const { fix, replace } = options
  const problems = document.errors.map((error): ConfigProblem => {
    const what = error.message.split('\n')[0]?.replace(/ at line \d+.*$/, '') ?? error.code
    const where = at(error.pos[0])
    return { where, path: '', what: `not valid YAML: ${what}`, ...(fix !== undefined && { fix }) }
  })
  if (problems.length > 0) throw new ConfigError(problems)
  if (replace !== undefined) {
    visit(document, {
      Scalar(_key, scalar) {
        if (typeof scalar.value !== 'string') return
        scalar.value = replace(scalar.value, at(scalar.range?.[0] ?? 0))
      },
    })
  }
  return {
    values: valuesOf(file, document),
    locate: (path) => at(offsetOf(document, path)),
  }
}

/** Unresolved aliases and excessive aliasing are only detected here. */
function valuesOf(file: string, document: Document): unknown {
  try {
    return document.toJS()
  } catch (error) {
    const what = `not valid YAML: ${(error as Error).message}`
    throw new ConfigError([{ where: file, path: '', what }])
  }
}

/** The offset of the deepest existing element of the path. For a map entry, that of its key. */
function offsetOf(document: Document, path: readonly PropertyKey[]): number {
  let at: unknown = document.contents
  let offset = 0
  for (const step of path) {
    if (isMap(at)) {
      const pair = at.items.find((item) => isScalar(item.key) && item.key.value === step)
      if (!isPair(pair)) break
      if (isNode(pair.key) && pair.key.range) offset = pair.key.range[0]
      at = pair.value
    } else if (isSeq(at)) {
      at = at.items[Number(step)]
      if (isNode(at) && at.range) offset = at.range[0]
    } else break
  }
  return offset
}
