/** Hides from operators the members that a kind names in `history.omit`. */

import type { KindManifest } from '../../core/durable/deployments.ts'
import { savedRows } from '../../core/durable/saved.ts'
import type { ActorSnapshot } from '../../core/durable/types.ts'
import { hide, hideText, OMITTED } from '../../formats/omitted.ts'

interface Page {
  readonly rows: readonly { readonly key: unknown; readonly value: unknown }[]
}

/** `collection` is that of its page. */
export function withoutOmitted(
  snapshot: ActorSnapshot,
  collection: string | undefined,
  { role, details }: Pick<KindManifest, 'role' | 'details'> = {},
): ActorSnapshot {
  const names = details?.omit ?? []
  if (names.length === 0) return snapshot
  const hideRow = (key: unknown, value: unknown): unknown => {
    if (role === 'workflow' && collection === 'journal') return hideLines(`${value}`, names)
    const isNamed = collection === savedRows.name && names.includes(Object(key)[1])
    return isNamed ? OMITTED : hide(value, names)
  }
  const hidePage = ({ rows, ...rest }: Page) =>
    JSON.stringify({
      rows: rows.map((row) => ({ ...row, value: hideRow(row.key, row.value) })),
      ...rest,
    })
  const { state, failures, page } = snapshot
  return {
    ...snapshot,
    state: JSON.stringify(hide(JSON.parse(state), names)),
    failures: failures.map((each) => ({
      ...each,
      input: hideJson(each.input, names),
      message: hideText(each.message, names),
    })),
    ...(page && { page: hidePage(JSON.parse(page)) }),
  }
}

/** A part of a JSON text can lack the name that its values have. */
function hideJson(json: string, names: readonly string[]): string {
  try {
    return json && JSON.stringify(hide(JSON.parse(json), names))
  } catch {
    return OMITTED
  }
}

const hideLines = (text: string, names: readonly string[]): string =>
  text
    .split('\n')
    .map((line) => hideJson(line, names))
    .join('\n')
