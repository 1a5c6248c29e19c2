/**
 * `/dashboard`: a page for whoever runs the cluster. Its files, in `dashboard/`, are the same for everybody and hold no figures: the
 * page asks `/cluster` and `/metrics` for them, and `/v1/iam/audit` once it is given a token. It loads nothing from elsewhere.
 */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ownFile } from '../config/own-files.ts'
import { type Answer, onlyMethod, type Pages, text } from './page.ts'

const FILES = ownFile('src/admin/dashboard')

const TYPES: Readonly<Record<string, string>> = {
  html: 'text/html; charset=utf-8',
  css: 'text/css; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  svg: 'image/svg+xml',
}

const HEADERS = {
  'cache-control': 'no-cache',
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'referrer-policy': 'no-referrer',
}

export const DASHBOARD: Pages = {
  '/dashboard': onlyMethod('GET', () => fileOf('index.html')),
  '/dashboard/': onlyMethod('GET', async ({ url }) => {
    const name = url.pathname.slice('/dashboard/'.length)
    return name === '' ? { ...text(308, ''), headers: { location: '../dashboard' } } : fileOf(name)
  }),
}

async function fileOf(name: string): Promise<Answer> {
  const [, ending = ''] = /^[a-z-]+\.([a-z]+)$/.exec(name) ?? []
  const type = TYPES[ending]
  if (type === undefined) return NOT_FOUND
  try {
    // Synchronous, so that pipelined requests cannot hold a descriptor each.
    const body = readFileSync(join(FILES, name), 'utf8')
    return { status: 200, type, body, headers: HEADERS }
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return NOT_FOUND
    throw error
  }
}

const NOT_FOUND = text(404, 'the dashboard has no such file\n')
