/**
 * `npm run build`: builds the package into `dist`.
 *
 * The program is bundled with its pure JavaScript dependencies, because every thread loads it and
 * resolving a thousand files dominated startup. The libraries ship with type declarations,
 * and their dependencies stay external.
 */

import { execFileSync } from 'node:child_process'
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { type BuildOptions, build, type Metafile, type Plugin } from 'esbuild'
import manifest from './package.json' with { type: 'json' }
import { APPS } from './src/node/config/apps.ts'

/** Not bundled: they have native addons, or load their own files by path. */
const UNBUNDLED = [
  '@node-rs/crc32',
  'classic-level',
  'esbuild',
  'msgpackr',
  'piscina',
  'sodium-native',
  'udx-native',
]

/** Entry points that are spawned by path. */
const PROGRAM = [
  'main.ts',
  'src/node/worker.ts',
  'src/node/actors/thread.ts',
  'src/runtime/threads/process-main.ts',
  'sim/commands/worker.ts',
  'bench/runner.ts',
  'bench/actors.ts',
  'bench/echo.ts',
  ...APPS.map((app) => `apps/${app}/actors.ts`),
]
/** Built alone, so that it shares no chunk and a page can load the one file. */
const BROWSER = manifest.exports['./browser']
/** The sources of the package's exports. The applications' actors are built with the program. */
const LIBRARIES = Object.values(manifest.exports)
  .flatMap((target) => (typeof target === 'string' ? [] : target['plasma-source']))
  .filter((source) => !PROGRAM.includes(posix.normalize(source)))
  .filter((source) => source !== BROWSER['plasma-source'])
/** Browser code, which is read by path. */
const PAGES = ['src/api/admin/dashboard', 'sim/engine/html/page']

const COMMON: BuildOptions = {
  absWorkingDir: import.meta.dirname,
  bundle: true,
  splitting: true,
  format: 'esm',
  platform: 'node',
  target: 'node24',
  outbase: '.',
  logLevel: 'warning',
}

/**
 * An ESM import of `node:http` evaluates all its getters, one of which loads undici and costs 40 ms
 * per thread. `getBuiltinModule` avoids that.
 */
const PLAIN_HTTP: Plugin = {
  name: 'plain-http',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^node:https?$/ }, ({ path }) => ({ path, namespace: 'plain' }))
    onLoad({ filter: /./, namespace: 'plain' }, ({ path }) => ({
      contents: `module.exports = process.getBuiltinModule('${path}')`,
    }))
  },
}

/** Bundles the program into `<directory>/dist`. */
export async function buildProgram(directory: string): Promise<void> {
  const dist = join(directory, 'dist')
  const { metafile } = await build({
    ...COMMON,
    entryPoints: PROGRAM,
    // The applications import this package by its name. `module` is esbuild's default.
    conditions: ['plasma-source', 'module'],
    external: UNBUNDLED,
    plugins: [PLAIN_HTTP],
    // Bundled CommonJS packages need `require` for Node's built-in modules.
    banner: {
      js: "import { createRequire as requireOf } from 'node:module'; const require = requireOf(import.meta.url);",
    },
    chunkNames: 'program/[name]-[hash]',
    outdir: dist,
    metafile: true,
  })
  writeFileSync(join(dist, 'LICENSES.txt'), licensesOf(metafile))
  for (const page of PAGES) {
    cpSync(join(import.meta.dirname, page), join(dist, page), { recursive: true })
  }
}

async function buildLibraries(): Promise<void> {
  await build({
    ...COMMON,
    entryPoints: LIBRARIES,
    packages: 'external',
    chunkNames: 'libraries/[name]-[hash]',
    outdir: 'dist',
  })
  await build({
    ...COMMON,
    entryPoints: [BROWSER['plasma-source']],
    splitting: false,
    platform: 'browser',
    target: 'es2022',
    outfile: BROWSER.default,
  })
  const tsc = join(import.meta.dirname, 'node_modules/.bin/tsc')
  // `npm run check` checks the types.
  execFileSync(tsc, ['-p', 'tsconfig.build.json', '--noCheck'], {
    cwd: import.meta.dirname,
    stdio: 'inherit',
  })
}

/** Collects the licenses of all bundled packages. */
function licensesOf({ inputs }: Metafile): string {
  const folders = Object.keys(inputs).flatMap(
    (path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? [],
  )
  const texts = [...new Set(folders)].sort().map((path) => {
    const folder = join(import.meta.dirname, path)
    const { name, version, license } = JSON.parse(
      readFileSync(join(folder, 'package.json'), 'utf8'),
    )
    const files = readdirSync(folder).filter((file) => /^licen[cs]e/i.test(file))
    const licenses = files.map((file) => readFileSync(join(folder, file), 'utf8').trim())
    return [`${name} ${version}, ${license}`, ...licenses].join('\n\n')
  })
  return texts.join(`\n\n${'-'.repeat(80)}\n\n`)
}

if (import.meta.main) {
  rmSync(join(import.meta.dirname, 'dist'), { recursive: true, force: true })
  await buildProgram(import.meta.dirname)
  await buildLibraries()
}
