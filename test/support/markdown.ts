/** Finds the headings of a Markdown page. */

export interface Heading {
  readonly level: number
  /** The fragment that links to the heading, as GitHub forms it. */
  readonly anchor: string
  readonly offset: number
}

export function headingsOf(text: string): Heading[] {
  const counts = new Map<string, number>()
  // The first alternative skips code blocks, whose comments look like headings.
  return [...text.matchAll(/^```[\s\S]*?^```$|^(#+) (.*)$/gm)].flatMap((match) => {
    const [, marks, title = ''] = match
    if (marks === undefined) return []
    const name = title
      .toLowerCase()
      .replace(/[^\w -]/g, '')
      .replaceAll(' ', '-')
    const count = counts.get(name) ?? 0
    counts.set(name, count + 1)
    const anchor = count === 0 ? name : `${name}-${count}`
    return [{ level: marks.length, anchor, offset: match.index }]
  })
}
