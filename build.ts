/**
 * `npm run build`: what a package has in the place of the sources, in `dist`.
 *
 * The program is gathered in few files, with all packages that are code alone: each thread of a node loads it anew, and finding
 * a thousand files took most of that. The clients, for other programs, come with their types and without others' packages.
 */

import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type BuildOptions, build, type Metafile, type Plugin } from 'esbuild'

/** Bring parts that are no JavaScript, or files that they open or start themselves. */
const INSTALLED = [
  '@node-rs/crc32',
  'classic-level',
  'hyperdht',
  'hyperswarm',
  'msgpackr',
  'pino',
  'piscina',
]
/** What only benches compare with, from a clone. */
const COMPARED = ['@cedar-policy/cedar-wasm', 'casbin']

/** What is started by name. */
const PROGRAM = [
  'src/cli/main.ts',
  'src/node/worker.ts',
  'bench/load/generator.ts',
  'bench/load/standing.ts',
  'bench/bare/answers.ts',
  'bench/bare/writer.ts',
  'bench/iam/contestant.ts',
]
/** As `exports` in the manifest names them. */
const CLIENTS = ['src/client/index.ts', 'src/client/flare/index.ts', 'src/client/policy.ts']
const DASHBOARD = 'src/admin/dashboard'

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
 * Imported as a module, Node's `http` has every name of it looked up, and one of them loads an HTTP client of its own: 40 ms
 * for each thread. Asked for in this way it does not.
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

/** Into `<directory>/dist`. */
export async function buildProgram(directory: string): Promise<void> {
  const dist = join(directory, 'dist')
  const { metafile } = await build({
    ...COMMON,
    entryPoints: PROGRAM,
    external: [...INSTALLED, ...COMPARED],
    plugins: [PLAIN_HTTP],
    // Packages of the older kind ask for Node's own modules by this name.
    banner: {
      js: "import { createRequire as requireOf } from 'node:module'; const require = requireOf(import.meta.url);",
    },
    chunkNames: 'program/[name]-[hash]',
    outdir: dist,
    metafile: true,
  })
  writeFileSync(join(dist, 'LICENSES.txt'), licensesOf(metafile))
  mkdirSync(join(dist, DASHBOARD), { recursive: true })
  cpSync(join(import.meta.dirname, DASHBOARD), join(dist, DASHBOARD), { recursive: true })
}

async function buildClients(): Promise<void> {
  await build({
    ...COMMON,
    entryPoints: CLIENTS,
    packages: 'external',
    chunkNames: 'clients/[name]-[hash]',
    outdir: 'dist',
  })
  const tsc = join(import.meta.dirname, 'node_modules/.bin/tsc')
  execFileSync(tsc, ['-p', 'tsconfig.build.json'], { cwd: import.meta.dirname, stdio: 'inherit' })
}

/** Of the packages whose code is in the program. */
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
    const words = files.map((file) => readFileSync(join(folder, file), 'utf8').trim())
    return [`${name} ${version}, ${license}`, ...words].join('\n\n')
  })
  return texts.join(`\n\n${'-'.repeat(80)}\n\n`)
}

if (import.meta.main) {
  rmSync(join(import.meta.dirname, 'dist'), { recursive: true, force: true })
  await buildProgram(import.meta.dirname)
  await buildClients()
}
