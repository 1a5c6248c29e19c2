/** Reads the code blocks of a page in docs/guides, so that a test can run them. */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

export function codeBlocks(page: string, language: string): string[] {
  const text = readFileSync(join(import.meta.dirname, '../../docs/guides', page), 'utf8')
  return [...text.matchAll(/^```(\w*)\n(.*?)\n```$/gms)].flatMap(([, found, block = '']) =>
    found === language ? [block] : [],
  )
}

/** Returns the page's `sh` blocks under the given names, in order. Fails if a block has no name. */
export function stepsOf<Name extends string>(page: string, ...names: Name[]): Record<Name, string> {
  const blocks = codeBlocks(page, 'sh')
  assert.equal(blocks.length, names.length, `the test does not match the sh blocks of ${page}`)
  return Object.fromEntries(names.map((name, i) => [name, blocks[i]])) as Record<Name, string>
}
