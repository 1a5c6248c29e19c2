/** What Git knows about the working tree. Paths are relative to `root`. */

import { execFileSync, spawnSync } from 'node:child_process'

const git = (root: string, ...args: string[]): string[] =>
  execFileSync('git', args, { cwd: root, encoding: 'utf8' }).split('\0').filter(Boolean)

export const isCommit = (root: string, ref: string): boolean =>
  spawnSync('git', ['rev-parse', '--verify', `${ref}^{commit}`], { cwd: root }).status === 0

/** Tracked and untracked files, including those that were deleted but not staged. */
export const filesOf = (root: string): string[] =>
  git(root, 'ls-files', '-z', '--cached', '--others', '--exclude-standard')

/** The files that differ from the merge base with `ref`, committed or not. A renamed file has both names. */
export function changedSince(root: string, ref: string): string[] {
  if (!isCommit(root, ref)) throw new Error(`there is no commit ${ref}; name one after --changed`)
  return [
    ...git(root, 'diff', '-z', '--name-only', '--no-renames', '--merge-base', ref, '--'),
    ...git(root, 'ls-files', '-z', '--others', '--exclude-standard'),
  ]
}

/** Returns a test of whether a line of the file, counted from 1, differs from the merge base with `ref`. */
export function changedLines(root: string, ref: string, file: string): (line: number) => boolean {
  if (git(root, 'ls-files', '-z', file).length === 0) return () => true
  const [diff = ''] = git(root, 'diff', '--unified=0', '--merge-base', ref, '--', file)
  const hunks = [...diff.matchAll(/^@@ -\S+ \+(\d+)(?:,(\d+))? @@/gm)]
  return (line) =>
    hunks.some(
      ([, first, count = 1]) => line >= Number(first) && line < Number(first) + Number(count),
    )
}
