/**
 * Scans JSON for the details that `JSON.parse` discards: the source text of values, and duplicate
 * names.
 */

interface JsonMember {
  readonly name: string
  /** The source text of the value. */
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
  valueStart: number
}

/** The members of all objects in `json`, which must be valid JSON (RFC 8259). */
export function* jsonMembers(json: string): Generator<JsonMember, void, void> {
  const open: Container[] = []
  for (let offset = 0; offset < json.length; offset++) {
    const char = json[offset]
    const inner = open.at(-1)
    if (char === '"') {
      const start = offset
      for (offset++; json[offset] !== '"'; offset++) if (json[offset] === '\\') offset++
      if (inner?.names !== undefined) inner.name ??= JSON.parse(json.slice(start, offset + 1))
    } else if (char === '{' || char === '[') {
      open.push({ names: char === '{' ? new Set() : undefined, name: undefined, valueStart: 0 })
    } else if (char === ':' && inner !== undefined) inner.valueStart = offset + 1
    else if (char === ',' || char === '}' || char === ']') {
      if (inner?.names !== undefined && inner.name !== undefined) {
        const { name, names, valueStart } = inner
        const source = json.slice(valueStart, offset).trim()
        yield { name, source, depth: open.length, isDuplicate: names.has(name) }
        names.add(name)
        inner.name = undefined
      }
      if (char !== ',') open.pop()
    }
  }
}
