/**
 * Finds the headings and the links of a Markdown page, for the tests and for the documentation
 * site.
 */

import { dirname, join } from 'node:path'

export interface Heading {
  readonly level: number
  /** The fragment that links to the heading, as GitHub forms it. */
  readonly anchor: string
  readonly offset: number
}

/**
 * Returns the fragment that links to the first heading with this title. @public because the site's
 * config uses it.
 */
export const anchorOf = (title: string): string =>
  title
    .toLowerCase()
    .replace(/[^\w -]/g, '')
    .replaceAll(' ', '-')

/**
 * Replaces the destination of each relative link. `path` and `target` begin at the same root
 * folder.
 */
export const replaceLinks = (
  path: string,
  text: string,
  replace: (target: string, anchor: string | undefined) => string,
): string =>
  // The first alternative skips code blocks.
  text.replace(
    /^(```+).*?^\1$|\]\((?!\))([\w./@-]*)(?:#([^)\s]+))?\)/gms,
    (all, fence, to, anchor) =>
      fence ? all : `](${replace(to ? join(dirname(path), to, '.') : path, anchor)})`,
  )

export function headingsOf(text: string): Heading[] {
  const counts = new Map<string, number>()
  // The first alternative skips code blocks, whose comments look like headings.
  return [...text.matchAll(/^```[\s\S]*?^```$|^(#+) (.*)$/gm)].flatMap((match) => {
    const [, marks, title = ''] = match
    if (marks === undefined) return []
    const name = anchorOf(title)
    const count = counts.get(name) ?? 0
    counts.set(name, count + 1)
    const anchor = count === 0 ? name : `${name}-${count}`
    return [{ level: marks.length, anchor, offset: match.index }]
  })
}
