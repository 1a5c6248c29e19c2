/** Bundles a file of actors with everything that it imports. */

import { existsSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { deflateSync } from 'node:zlib'
import type { BuildFailure, Message, Plugin } from 'esbuild'
import { MAX_BUNDLE_BYTES, MAX_SOURCE_BYTES } from '../../client/deployments.ts'
import { CommandError } from '../error.ts'
import { formatSize } from '../output.ts'

export interface Bundle {
  /** The entry file, relative to the nearest package.json, like the paths in stack traces. */
  readonly file: string
  /** One compressed ES module, with its source map. */
  readonly bytes: Uint8Array
  /** The absolute paths of the files that it was built from. */
  readonly inputs: readonly string[]
}

/** Most packages load their addons by a computed path, through one of these. */
const ADDON_LOADERS = /^(?:bindings|node-gyp-build.*|require-addon|(?:@mapbox\/)?node-pre-gyp)$/

const NO_ADDONS: Plugin = {
  name: 'no-addons',
  setup({ onResolve, onLoad }) {
    const text = 'a native addon cannot be deployed; use a package in plain JavaScript'
    onResolve({ filter: ADDON_LOADERS }, () => ({ errors: [{ text }] }))
    onLoad({ filter: /\.node$/ }, () => ({ errors: [{ text }] }))
  },
}

/** Throws `CommandError`, with the file and line of each problem. The same sources give the same bytes. */
export async function bundleActors(path: string): Promise<Bundle> {
  const entry = resolve(path)
  if (!existsSync(entry)) throw new CommandError(`${path} does not exist`)
  const root = packageOf(dirname(entry)) ?? dirname(entry)
  const { build } = await import('esbuild')
  const { outputFiles, metafile } = await build({
    absWorkingDir: root,
    entryPoints: [entry],
    outfile: 'bundle.mjs',
    write: false,
    metafile: true,
    bundle: true,
    format: 'esm',
    platform: 'node',
    target: 'node24',
    sourcemap: 'inline',
    sourcesContent: false,
    external: ['plasma-cluster/actors'],
    plugins: [NO_ADDONS],
    logLevel: 'silent',
    // For CommonJS packages.
    banner: {
      js: "const require = process.getBuiltinModule('node:module').createRequire(import.meta.url);",
    },
    define: { __dirname: 'import.meta.dirname', __filename: 'import.meta.filename' },
  }).catch((error: BuildFailure) => {
    const describe = ({ location, text }: Message): string =>
      location ? `${relative('.', join(root, location.file))}:${location.line}: ${text}` : text
    throw error.errors ? new CommandError(error.errors.map(describe).join('\n')) : error
  })
  const source = outputFiles[0]?.contents ?? new Uint8Array()
  const bytes = deflateSync(source)
  if (bytes.length > MAX_BUNDLE_BYTES || source.length > MAX_SOURCE_BYTES) {
    const sizes = (packed: number, plain: number) =>
      `${formatSize(plain)}, or ${formatSize(packed)} compressed`
    throw new CommandError(
      `the bundle has ${sizes(bytes.length, source.length)}; the limit is ${sizes(MAX_BUNDLE_BYTES, MAX_SOURCE_BYTES)}, so import less`,
    )
  }
  const inputs = Object.keys(metafile.inputs).map((input) => join(root, input))
  return { file: relative(root, entry), bytes, inputs }
}

function packageOf(directory: string): string | undefined {
  if (existsSync(join(directory, 'package.json'))) return directory
  return dirname(directory) === directory ? undefined : packageOf(dirname(directory))
}
