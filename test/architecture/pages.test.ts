import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'

const ROOT = join(import.meta.dirname, '../..')

it('every Markdown page has exactly one top-level heading', () => {
  const pages = globSync('**/*.md', { cwd: ROOT, exclude: ['node_modules', 'dist', '**/data'] })
  assert.ok(pages.includes('README.md'))
  for (const page of pages) {
    const prose = readFileSync(join(ROOT, page), 'utf8').replace(/^```[\s\S]*?^```/gm, '')
    assert.equal(prose.match(/^# .+$/gm)?.length, 1, page)
  }
})
