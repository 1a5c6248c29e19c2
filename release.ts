/** `npm run release [DIRECTORY]`: writes the checked tarball, its SBOM and their checksums. It publishes nothing. */

import { execFileSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import manifest from './package.json' with { type: 'json' }
import lock from './package-lock.json' with { type: 'json' }

const cwd = import.meta.dirname
const directory = resolve(process.argv[2] ?? 'release')
const tarball = `${manifest.name}-${manifest.version}.tgz`
const sbom = `${manifest.name}-${manifest.version}.spdx.json`
const run = (program: string, ...args: string[]) =>
  execFileSync(program, args, { cwd, stdio: 'inherit' })

mkdirSync(directory, { recursive: true })
run('npm', 'pack', '--loglevel=warn', '--pack-destination', directory)
run('publint', '--strict', join(directory, tarball))
run('attw', '--profile=esm-only', '--no-definitely-typed', join(directory, tarball))

// The lock file covers every platform, and names no registry. A copy leaves out the development tools, because
// `--omit=dev` would also drop the packages that they share with Plasma.
using copy = mkdtempDisposableSync(join(tmpdir(), 'plasma-sbom-'))
const packages = Object.fromEntries(
  Object.entries(lock.packages).filter(([, entry]) => !('dev' in entry || 'link' in entry)),
)
const files = {
  'package.json': { ...manifest, devDependencies: {} },
  'package-lock.json': { ...lock, packages },
}
for (const [name, value] of Object.entries(files))
  writeFileSync(join(copy.path, name), JSON.stringify(value))
const args = ['sbom', '--sbom-format=spdx', '--package-lock-only']
writeFileSync(join(directory, sbom), execFileSync('npm', args, { cwd: copy.path }))

const sums = [tarball, sbom].map(
  (file) => `${hash('sha256', readFileSync(join(directory, file)))}  ${file}\n`,
)
writeFileSync(join(directory, 'SHA256SUMS'), sums.join(''))
