/**
 * Serves the console's static files. They contain no cluster data and need no authentication: the page fetches its data
 * itself, and only from its own origin. So on the HTTP port, which serves no actors, it shows only the cluster.
 */

import { hash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

import { type HttpResponse, type HttpRoutes, onlyMethod, text } from '../../rpc/http.ts'

/** Files served from installed packages. */
const LIBRARIES: Readonly<Record<string, string>> = {
  'htm.js': 'htm',
  'htm-preact.js': 'htm/preact',
  'preact.js': 'preact',
  'preact-hooks.js': 'preact/hooks',
  'uplot.js': 'uplot/dist/uPlot.iife.min.js',
  'uplot.css': 'uplot/dist/uPlot.min.css',
}

const CONTENT_TYPES: Readonly<Record<string, string>> = {
  html: 'text/html; charset=utf-8',
  css: 'text/css; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  svg: 'image/svg+xml',
}

/** An import map must be inline, so the policy allows it by its hash. */
function headersOf(body: string) {
  const [, importMap] = /<script type="importmap">(.*?)<\/script>/s.exec(body) ?? []
  const inline = importMap ? ` 'sha256-${hash('sha256', importMap, 'base64')}'` : ''
  return {
    'cache-control': 'no-cache',
    'content-security-policy':
      `default-src 'none'; script-src 'self'${inline}; style-src 'self'; img-src 'self'; connect-src 'self'; ` +
      "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    'referrer-policy': 'no-referrer',
  }
}

export const consolePages = (directory: string): HttpRoutes => ({
  '/console': onlyMethod('GET', () => serveFile(directory, 'console.html')),
  '/console/': onlyMethod('GET', async (request) => {
    const name = request.url.pathname.slice('/console/'.length)
    return name === '' ? TO_CONSOLE : serveFile(directory, name)
  }),
})

async function serveFile(directory: string, name: string): Promise<HttpResponse> {
  const [, extension = ''] = /^[a-z-]+\.([a-z]+)$/.exec(name) ?? []
  const type = CONTENT_TYPES[extension]
  if (type === undefined) return NOT_FOUND
  const library = LIBRARIES[name]
  const path = library ? new URL(import.meta.resolve(library)) : join(directory, name)
  try {
    // Synchronous, so that pipelined requests cannot hold a descriptor each.
    const body = readFileSync(path, 'utf8')
    return { status: 200, type, body, headers: headersOf(body) }
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return NOT_FOUND
    throw error
  }
}

const TO_CONSOLE = { ...text(308, ''), headers: { location: '../console' } }
const NOT_FOUND = text(404, 'the console has no such file\n')
