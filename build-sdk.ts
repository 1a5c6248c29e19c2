/**
 * Builds `plasma-sdk`, the small package for applications. It has the clients, the worker, and the
 * libraries that define actors and workflows. Installing it runs no script and brings no native
 * addon.
 *
 * A project can have both packages, for example the SDK to run and `plasma-cluster` to simulate.
 * Each export of the SDK then forwards to the same export of `plasma-cluster`, so that each class
 * exists once and `instanceof` works. docs/decisions/sdk-package.md gives the reasons for this
 * design.
 */

import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join, relative } from 'node:path'
import { build, type Metafile } from 'esbuild'
import { BUNDLE_OPTIONS, declarationsReachedFrom } from './build.ts'
import manifest from './package.json' with { type: 'json' }

export const SDK_NAME = 'plasma-sdk'

const ROOT = import.meta.dirname
const NAMES = [
  'actors',
  'workflows',
  'worker',
  'client',
  'browser',
  'chainfire',
  'flare',
  'iam',
] as const
export const OLDEST_ZOD = '4.2.0'
const EXPORTS = NAMES.map((name) => ({ name, ...manifest.exports[`./${name}`] }))
/**
 * The packages that the SDK may import. Neither they nor their dependencies may have an install
 * script or an addon.
 */
const DEPENDENCIES = ['@bufbuild/protobuf', 'ipaddr.js', 'pino'] as const
const GRPC = '@grpc/grpc-js'
const GRPC_FILE = './vendor/grpc-js.cjs'

/**
 * Writes the package's files into `directory`. It copies from `dist`, so `buildPackage` must have
 * run.
 */
export async function buildSdk(directory: string): Promise<void> {
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(directory, path)), { recursive: true })
    writeFileSync(join(directory, path), text)
  }
  const { outputs } = await bundleLibraries(directory)
  await bundleGrpc(directory)
  for (const file of declarationsReachedFrom(EXPORTS.map(({ types }) => types))) {
    const text = readFileSync(file, 'utf8')
    write(relative(ROOT, file), text.replaceAll(`${manifest.name}/actors`, `${SDK_NAME}/actors`))
  }
  for (const { name, default: own } of EXPORTS) {
    const names = outputs[relative(ROOT, join(directory, own))]?.exports.join(', ')
    const exported = `export const { ${names} } = library\n`
    write(`forward/${name}.js`, importEither(name, own) + exported)
    write(`forward/${name}.cjs`, requireEither(name, own))
    write(`forward/${name}.sync.js`, `import library from './${name}.cjs'\n${exported}`)
    write(`forward/${name}.d.ts`, `export * from '#${name}'\n`)
  }
  // A page loads the browser client as one file, so the build of `plasma-cluster` replaces the one
  // with shared chunks.
  for (const path of ['LICENSE', manifest.exports['./browser'].default]) {
    cpSync(join(ROOT, path), join(directory, path))
  }
  write('package.json', `${JSON.stringify(sdkManifest(), null, 2)}\n`)
  write('forward/is-installed.cjs', IS_INSTALLED)
  write('README.md', README)
}

/** Throws if the libraries import a package that is not listed above. */
async function bundleLibraries(directory: string): Promise<Metafile> {
  const { metafile } = await build({
    ...BUNDLE_OPTIONS,
    entryPoints: [...EXPORTS.map((each) => each['plasma-source']), 'src/durable/worker/thread.ts'],
    alias: { [manifest.name]: SDK_NAME, [GRPC]: '#grpc' },
    external: [SDK_NAME, '#grpc', 'zod', ...DEPENDENCIES],
    chunkNames: 'libraries/[name]-[hash]',
    outdir: join(directory, 'dist'),
    metafile: true,
  })
  const foreign = Object.keys(metafile.inputs).find((path) => path.includes('node_modules'))
  if (foreign) throw new Error(`${SDK_NAME} must not import ${foreign}; see build-sdk.ts`)
  return metafile
}

/**
 * grpc-js depends on protobufjs, which has an install script, but loads it only for diagnostic
 * services that Plasma does not use. So the SDK carries a copy of grpc-js without that dependency,
 * together with the licences.
 */
async function bundleGrpc(directory: string): Promise<void> {
  const names = Object.keys(createRequire(import.meta.url)(GRPC))
  await build({
    ...BUNDLE_OPTIONS,
    stdin: { contents: `export { ${names} } from '${GRPC}'`, resolveDir: ROOT },
    splitting: false,
    format: 'cjs',
    alias: { '@grpc/proto-loader': 'data:text/javascript,' },
    banner: {
      js: `// ${GRPC} ${manifest.dependencies[GRPC]}, bundled without @grpc/proto-loader.`,
    },
    outfile: join(directory, GRPC_FILE),
  })
  for (const name of [GRPC, '@js-sdsl/ordered-map']) {
    cpSync(join(ROOT, 'node_modules', name, 'LICENSE'), join(directory, 'vendor', name, 'LICENSE'))
  }
}

/**
 * A module that tells whether the same version of `plasma-cluster` is installed. That package is
 * not declared as an optional peer, because npm would then install it in production even if the
 * project needs it only for development.
 */
const IS_INSTALLED = `try {
  module.exports = require('${manifest.name}/package.json').version === '${manifest.version}'
} catch {
  module.exports = false
}
`

/**
 * For `import` in Node.js. `require` would fail there while another part of the program is
 * importing the same module.
 */
const importEither = (name: string, own: string): string =>
  `import isInstalled from './is-installed.cjs'
let library
${inTry(`library = isInstalled ? await import('${manifest.name}/${name}') : await import('.${own}')`)}`

/** For CommonJS and for bundlers, which cannot always use a top-level `await`. */
const requireEither = (name: string, own: string): string =>
  inTry(
    `module.exports = require('./is-installed.cjs') ? require('${manifest.name}/${name}') : require('.${own}')`,
  )

/** Bundlers accept the import of a package that is not installed only inside `try`. */
const inTry = (code: string): string => `try {\n  ${code}\n} catch (error) {\n  throw error\n}\n`

function sdkManifest(): object {
  const { version, license, type, dependencies } = manifest
  const exports = EXPORTS.map(({ name, default: own }) => [
    `./${name}`,
    {
      types: `./forward/${name}.d.ts`,
      // `plasma deploy` sets this condition, because it forwards the imports itself.
      'plasma-deploy': own,
      node: {
        module: `./forward/${name}.sync.js`,
        require: `./forward/${name}.sync.js`,
        default: `./forward/${name}.js`,
      },
      default: own,
    },
  ])
  // TypeScript takes the first target that exists, so the types are forwarded like the values.
  const types = EXPORTS.map(({ name, types }) => [`#${name}`, [`${manifest.name}/${name}`, types]])
  return {
    name: SDK_NAME,
    version,
    description: "Plasma's clients, its worker, and the libraries that define actors and workflows",
    license,
    type,
    engines: { node: '>=24' },
    exports: { ...Object.fromEntries(exports), './package.json': './package.json' },
    imports: { ...Object.fromEntries(types), '#grpc': GRPC_FILE },
    dependencies: Object.fromEntries(DEPENDENCIES.map((name) => [name, dependencies[name]])),
    // An application runs no node, so it may have its own version of zod.
    peerDependencies: { zod: `^${OLDEST_ZOD}` },
  }
}

const README = `# ${SDK_NAME}

${manifest.description}

This package has what an application needs to use a Plasma cluster, and none of the server:

${NAMES.map((name) => `- \`${SDK_NAME}/${name}\``).join('\n')}

Each of these is the same as the export with that name in \`${manifest.name}\`. That package has the \`plasma\` command,
the simulator and the documentation; see its page \`docs/guides/install.md\`.
`
