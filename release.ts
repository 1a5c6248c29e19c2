/**
 * `npm run release [DIRECTORY]`: writes the checked tarballs of `plasma-cluster` and `plasma-sdk`,
 * on Linux the archive with Node.js, an SBOM, and their checksums. It publishes nothing. The SBOM
 * is that of `plasma-cluster`, which includes everything that the SDK has. The same sources give
 * the same files, and with the same `SOURCE_DATE_EPOCH`, the same SBOM.
 */

import { execFileSync } from 'node:child_process'
import { hash } from 'node:crypto'
import {
  chmodSync,
  cpSync,
  globSync,
  mkdirSync,
  mkdtempDisposableSync,
  readFileSync,
  realpathSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { buildPackage } from './build.ts'
import { buildSdk, SDK_NAME } from './build-sdk.ts'
import manifest from './package.json' with { type: 'json' }
import { ARCHIVE, ARCHIVE_ROOT, writeArchive } from './release-archive.ts'
import { copyServerPackages, pinnedManifest, SERVER_PACKAGES } from './release-tree.ts'

/** The parts of an SPDX document that are changed here. */
interface Sbom {
  readonly creationInfo: object
  readonly packages: readonly { SPDXID: string; name: string; versionInfo: string }[]
  readonly relationships: readonly { spdxElementId: string; relatedSpdxElement: string }[]
}

const ROOT = import.meta.dirname
const directory = resolve(process.argv[2] ?? 'release')
const release = `${manifest.name}-${manifest.version}`
const tarball = `${release}.tgz`
const sdkTarball = `${SDK_NAME}-${manifest.version}.tgz`
const HAS_ARCHIVE = process.platform === 'linux'
const sbom = `${release}.spdx.json`

const check = (file: string, program: string, ...args: string[]) =>
  execFileSync(program, [...args, join(directory, file)], { cwd: ROOT, stdio: 'inherit' })
const npm = (cwd: string, ...args: string[]) =>
  JSON.parse(
    execFileSync('npm', [...args, '--json'], { cwd, encoding: 'utf8', maxBuffer: 2 ** 26 }),
  )
const checksumOf = (file: string): string => hash('sha256', readFileSync(join(directory, file)))

export async function writeTarballs(): Promise<void> {
  mkdirSync(directory, { recursive: true })
  await buildPackage()
  using temporary = mkdtempDisposableSync(join(realpathSync(tmpdir()), 'plasma-release-'))
  const [server, sdk] = [join(temporary.path, ARCHIVE_ROOT), join(temporary.path, SDK_NAME)]
  const paths: { path: string }[] = npm(ROOT, 'pack', '--ignore-scripts', '--dry-run')[0].files
  for (const { path } of paths) cpSync(join(ROOT, path), join(server, path))
  writeFileSync(join(server, 'package.json'), `${JSON.stringify(pinnedManifest(), null, 2)}\n`)
  copyServerPackages(server)
  pack(server)
  if (HAS_ARCHIVE) writeArchive(server, directory)
  mkdirSync(sdk)
  await buildSdk(sdk)
  pack(sdk)
}

export function writeSbomAndChecksums(): void {
  writeFileSync(join(directory, sbom), `${JSON.stringify(describe(), null, 2)}\n`)
  const sums = [tarball, sdkTarball, ...(HAS_ARCHIVE ? [ARCHIVE] : []), sbom].map(
    (file) => `${checksumOf(file)}  ${file}\n`,
  )
  writeFileSync(join(directory, 'SHA256SUMS'), sums.join(''))
}

/** npm fixes the order and times of the files, but keeps their modes, which depend on the umask. */
function pack(root: string): void {
  for (const file of globSync('**/{*,.*}', { cwd: root }).map((path) => join(root, path)))
    chmodSync(file, statSync(file).mode & 0o100 ? 0o755 : 0o644)
  npm(root, 'pack', '--ignore-scripts', '--pack-destination', directory)
}

/** Lists what is installed with the package on any platform. */
function describe(): object {
  // The lock file names no registry. `--omit=dev` would also drop what the development tools share
  // with Plasma.
  const all: Sbom = npm(ROOT, 'sbom', '--sbom-format=spdx', '--package-lock-only')
  const installed = SERVER_PACKAGES.map(({ name, version }) => `${name} ${version}`)
  const packages = all.packages.filter((each) =>
    installed.includes(`${each.name} ${each.versionInfo}`),
  )
  const ids = new Set(['SPDXRef-DOCUMENT', ...packages.map(({ SPDXID }) => SPDXID)])
  return {
    ...all,
    documentNamespace: `http://spdx.org/spdxdocs/${release}-${checksumOf(tarball)}`,
    creationInfo: { ...all.creationInfo, created: creationTime() },
    packages,
    relationships: all.relationships.filter(
      (each) => ids.has(each.spdxElementId) && ids.has(each.relatedSpdxElement),
    ),
  }
}

function creationTime(): string {
  const seconds = process.env.SOURCE_DATE_EPOCH
  return new Date(seconds ? Number(seconds) * 1000 : Date.now()).toISOString().replace(/\.\d+/, '')
}

if (import.meta.main) {
  await writeTarballs()
  check(tarball, 'publint', '--strict')
  // publint warns of the SDK's fallback arrays, which do not work in Node.js. Only TypeScript reads
  // them.
  check(sdkTarball, 'publint', '--level=error')
  for (const file of [tarball, sdkTarball]) {
    check(file, 'attw', '--profile=esm-only', '--no-definitely-typed')
  }
  writeSbomAndChecksums()
}
