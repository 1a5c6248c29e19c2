/** What `JSON.parse` discards: the spelling of values, and names that an object repeats. */

export interface JsonMember {
  readonly name: string
  /** The value as it is written. */
  readonly source: string
  /** 1 for a member of the outermost value. */
  readonly depth: number
  /** An earlier member of the same object has this name. */
  readonly isDuplicate: boolean
}

interface Container {
  /** Undefined for an array. */
  readonly names: Set<string> | undefined
  name: string | undefined
  valueAt: number
}

/** The members of all objects in `json`, which must be valid JSON (RFC 8259). */
export function* jsonMembers(json: string): Generator<JsonMember, void, void> {
  const open: Container[] = []
  for (let at = 0; at < json.length; at++) {
    const char = json[at]
    const inner = open.at(-1)
    if (char === '"') {
      const start = at
      for (at++; json[at] !== '"'; at++) if (json[at] === '\\') at++
      if (inner?.names !== undefined) inner.name ??= JSON.parse(json.slice(start, at + 1))
    } else if (char === '{' || char === '[') {
      open.push({ names: char === '{' ? new Set() : undefined, name: undefined, valueAt: 0 })
    } else if (char === ':' && inner !== undefined) inner.valueAt = at + 1
    else if (char === ',' || char === '}' || char === ']') {
      if (inner?.names !== undefined && inner.name !== undefined) {
        const { name, names, valueAt } = inner
        const source = json.slice(valueAt, at).trim()
        yield { name, source, depth: open.length, isDuplicate: names.has(name) }
        names.add(name)
        inner.name = undefined
      }
      if (char !== ',') open.pop()
    }
  }
}
