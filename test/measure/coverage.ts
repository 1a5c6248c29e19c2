/** Reports the branch coverage of a set of runs. */

import type { MeasuredTrial } from './baseline.ts'
import { type Branch, branchesIn, isTaken } from './branches.ts'
import { readSource } from './files.ts'
import { lineAt, lineOf } from './syntax.ts'

export const percent = (part: number, total: number): string =>
  `${((100 * part) / Math.max(1, total)).toFixed(1)} %`

/** Prints the branches that no run took, in the files under `listed`, and a total per directory. */
export function printCoverage(
  files: readonly string[],
  runs: readonly MeasuredTrial[],
  listed: readonly string[],
): void {
  const totals = new Map<string, { taken: number; all: number }>()
  for (const file of files) {
    const text = readSource(file)
    const branches = branchesIn(text)
    const missed = branches.filter(
      (branch) => !runs.some(({ blocks }) => isTaken(blocks[file] ?? [], branch)),
    )
    if (listed.some((prefix) => file.startsWith(prefix))) printMissed(file, text, missed)
    const folders = file.split('/').slice(0, -1)
    for (let depth = 2; depth <= Math.min(3, folders.length); depth++) {
      const name = folders.slice(0, depth).join('/')
      const { taken, all } = totals.get(name) ?? { taken: 0, all: 0 }
      totals.set(name, {
        taken: taken + branches.length - missed.length,
        all: all + branches.length,
      })
    }
  }
  for (const [name, { taken, all }] of totals) {
    if (all > 0)
      console.log(`${name.padEnd(30)}${percent(taken, all).padStart(8)}  ${taken}/${all}`)
  }
}

function printMissed(file: string, text: string, missed: readonly Branch[]): void {
  for (const { kind, offset } of missed.toSorted((a, b) => a.offset - b.offset)) {
    console.log(`${file}:${lineOf(text, offset)}: ${kind}: ${lineAt(text, offset)}`)
  }
}
