/**
 * Writes the archive for Linux, which has Plasma, its dependencies and Node.js, and so runs without
 * npm or a network. It is for the processor of the machine that builds it.
 */

import { execFileSync } from 'node:child_process'
import { chmodSync, cpSync, globSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import manifest from './package.json' with { type: 'json' }

const PLATFORM = `linux-${process.arch}`
/**
 * The directory that the archive unpacks to. Each release has its own, so a rollback finds the old
 * files.
 */
export const ARCHIVE_ROOT = `plasma-${manifest.version}`
export const ARCHIVE = `${ARCHIVE_ROOT}-${PLATFORM}.tar.gz`

/**
 * With these options of GNU tar, the same files give the same archive, on any machine and any day.
 */
const REPRODUCIBLE = [
  ...['--sort=name', '--mtime=@315532800', '--owner=0', '--group=0', '--numeric-owner'],
  ...['--mode=u=rwX,go=rX', '--hard-dereference', '--use-compress-program=gzip -n'],
]

/**
 * `root` is a directory named `ARCHIVE_ROOT` with the package's files and its `node_modules`. This
 * adds the rest to it, and writes `ARCHIVE` in `directory`.
 */
export function writeArchive(root: string, directory: string): void {
  removeOtherPlatforms(root)
  const node = join(import.meta.dirname, `node_modules/node-${PLATFORM}`)
  for (const file of ['bin/node', 'LICENSE']) cpSync(join(node, file), join(root, 'node', file))
  for (const command of ['plasma', 'flaredb']) {
    writeFileSync(join(root, command), launcherOf(command))
    chmodSync(join(root, command), 0o755)
  }
  cpSync(join(root, 'contrib/systemd/install'), join(root, 'install'))
  const target = join(directory, ARCHIVE)
  execFileSync('tar', [
    '--create',
    ...REPRODUCIBLE,
    '-f',
    target,
    '-C',
    dirname(root),
    ARCHIVE_ROOT,
  ])
}

const launcherOf = (command: string): string => `#!/bin/sh
# Runs ${command} with the Node.js of this archive, also through a symbolic link.
root=$(dirname "$(readlink -f "$0")")
exec "$root/node/bin/node" "$root/bin/${command}.js" "$@"
`

/** Several packages have a directory `prebuilds`, with binaries for every platform and runtime. */
function removeOtherPlatforms(root: string): void {
  const others = [
    ...globSync('node_modules/**/prebuilds/*', { cwd: root }).filter(
      (path) => basename(path) !== PLATFORM,
    ),
    ...globSync('node_modules/**/*.{bare,musl.node}', { cwd: root }),
    ...globSync('node_modules/**/*-musl', { cwd: root }),
  ]
  for (const path of others) rmSync(join(root, path), { recursive: true, force: true })
}
