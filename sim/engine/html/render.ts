/** Renders a recorded run as one HTML file that needs no network. `page` has its sources. */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { packageFile } from '../../../src/package/own-files.ts'
import type { Trace } from '../trace/types.ts'

const LIBRARIES = ['htm', 'htm/preact', 'preact']

/** The trace is embedded as base64, so no key or value in it can be taken for markup. */
export function renderHtml(trace: Trace): string {
  const directory = packageFile('sim/engine/html/page')
  const read = (name: string): string => readFileSync(join(directory, name), 'utf8')
  const modules = readdirSync(directory).filter((name) => name.endsWith('.js'))
  const imports = modules.map((name) => [`page/${name}`, moduleUrl(read(name))])
  for (const name of LIBRARIES) {
    imports.push([name, moduleUrl(readFileSync(new URL(import.meta.resolve(name)), 'utf8'))])
  }
  const parts: Readonly<Record<string, string>> = {
    style: `<style>\n${read('style.css')}</style>`,
    trace: gzipSync(JSON.stringify(trace), { level: 3 }).toString('base64'),
    imports: `<script type="importmap">${JSON.stringify({ imports: Object.fromEntries(imports) })}</script>`,
  }
  return read('index.html').replace(/<!-- (\w+) -->/g, (_, name: string) => parts[name] as string)
}

/** A `data:` URL cannot be the base of a relative import, so imports go through the import map. */
function moduleUrl(source: string): string {
  const mapped = source.replaceAll("from './", "from 'page/")
  return `data:text/javascript;base64,${Buffer.from(mapped).toString('base64')}`
}
