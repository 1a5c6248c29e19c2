/**
 * The packages that the server runs with, as the lock file names them and as the tests have used
 * them. `release.ts` pins them in the npm package, and copies them into the archive for Linux.
 */

import { cpSync, existsSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import nodePackage from './bin/node/package.json' with { type: 'json' }
import manifest from './package.json' with { type: 'json' }
import lock from './package-lock.json' with { type: 'json' }

export interface LockedPackage {
  readonly name: string
  readonly version: string
  /** Such as `node_modules/a/node_modules/b`. */
  readonly path: string
  readonly isOptional: boolean
  /** It has binaries for some platforms, and npm installs it only there. */
  readonly isNative: boolean
  /** The names of its dependencies of all kinds. */
  readonly needs: readonly string[]
}

const ONLY_IN_CLONES = [nodePackage.name, ...Object.keys(nodePackage.optionalDependencies)]

/** What is installed with the package on any platform. */
export const SERVER_PACKAGES: readonly LockedPackage[] = Object.entries(lock.packages)
  .filter(([path, entry]) => path.startsWith('node_modules/') && !('dev' in entry))
  .map(([path, entry]) => ({
    name: path.split('node_modules/').at(-1) ?? '',
    version: Reflect.get(entry, 'version'),
    path,
    isOptional: 'optional' in entry || 'devOptional' in entry,
    isNative: 'os' in entry,
    needs: ['dependencies', 'optionalDependencies', 'peerDependencies'].flatMap((kind) =>
      Object.keys(Reflect.get(entry, kind) ?? {}),
    ),
  }))
  .filter(({ name }) => !ONLY_IN_CLONES.includes(name))

const isTopLevel = ({ name, path }: LockedPackage): boolean => path === `node_modules/${name}`

/**
 * Returns the manifest of the released package. npm ignores the lock file of a package that it
 * installs from a tarball, and would choose the newest versions that the dependencies allow. So the
 * manifest lists every package of the tree with its exact version, and npm then uses those.
 */
export function pinnedManifest(): object {
  const listed = SERVER_PACKAGES.filter(isTopLevel)
    // Their parents name them exactly.
    .filter(({ isNative }) => !isNative)
    .filter(({ name }) => !(name in manifest.peerDependencies))
  const versions = (isOptional: boolean) =>
    Object.fromEntries(
      listed
        .filter((each) => each.isOptional === isOptional)
        .map((each) => [each.name, each.version]),
    )
  return {
    ...manifest,
    dependencies: versions(false),
    optionalDependencies: versions(true),
    bundleDependencies: [...bundledNames()]
      .filter((name) => listed.some((each) => each.name === name))
      .sort(),
  }
}

/**
 * A manifest can name only one version of a package, so a package with several in the tree must be
 * bundled in the tarball. So must its dependencies, and whatever depends on a bundled package, for
 * which npm would otherwise install another copy.
 */
function bundledNames(): Set<string> {
  const names = new Set(SERVER_PACKAGES.filter((each) => !isTopLevel(each)).map(({ name }) => name))
  // The loop also visits the names that it adds.
  for (const name of names) {
    for (const each of SERVER_PACKAGES) {
      if (each.needs.includes(name)) names.add(each.name)
      if (each.name !== name) continue
      if (each.isNative) throw new Error(`${name} is for one platform, and cannot be bundled`)
      for (const needed of each.needs) names.add(needed)
    }
  }
  return names
}

/**
 * Copies this machine's packages from the clone's `node_modules` to that of `target`. Throws unless
 * they are those of the lock file.
 */
export function copyServerPackages(target: string): void {
  for (const { path, version, isOptional } of SERVER_PACKAGES) {
    const source = join(import.meta.dirname, path)
    if (isOptional && !existsSync(source)) continue
    const installed = JSON.parse(readFileSync(join(source, 'package.json'), 'utf8')).version
    if (installed !== version)
      throw new Error(`${path} has version ${installed}, but the lock file ${version}; run npm ci`)
    // Nested packages have entries of their own.
    const filter = (file: string) => basename(file) !== 'node_modules'
    cpSync(source, join(target, path), { recursive: true, dereference: true, filter })
  }
}
