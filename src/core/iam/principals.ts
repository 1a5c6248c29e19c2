/**
 * Interns principals as small integers and tracks transitive group membership. Cycles are
 * tolerated.
 */

import { chargeCallForListing } from './step-limit.ts'
import type { Group, PrincipalKind, PrincipalRef } from './types.ts'

/** Deeper nesting is ignored. */
export const MAX_GROUP_DEPTH = 16
/** Following this many memberships takes about as long as listing one rule. */
const MEMBERSHIPS_PER_LISTED_RULE = 10

/** Append-only and shared between copies, so a number means the same in all of them. */
interface Numbering {
  readonly ids: Map<PrincipalKind, Map<string, number>>
  readonly refs: PrincipalRef[]
}

/** Adjacency lists, indexed by principal number. */
type Edges = (readonly number[] | undefined)[]

const NONE: readonly number[] = []

export class PrincipalIndex {
  readonly #numbers: Numbering
  /** The groups that directly contain each principal. */
  readonly #groups: Edges
  readonly #members: Edges

  constructor(
    numbers: Numbering = { ids: new Map(), refs: [] },
    groups: Edges = [],
    members: Edges = [],
  ) {
    this.#numbers = numbers
    this.#groups = groups
    this.#members = members
  }

  /** A copy whose memberships can change independently. */
  copy(): PrincipalIndex {
    return new PrincipalIndex(this.#numbers, this.#groups.slice(), this.#members.slice())
  }

  /** A copy with private numbering, so that the principals it interns do not leak into this one. */
  fork(): PrincipalIndex {
    const { ids, refs } = this.#numbers
    const own = new Map([...ids].map(([kind, numbersById]) => [kind, new Map(numbersById)]))
    return new PrincipalIndex({ ids: own, refs: refs.slice() }, this.#groups, this.#members)
  }

  /**
   * Replaces the members of these groups, before the index is in use. Returns the principals that joined or left a group.
   * It copies each principal's list of groups only once, because that list can have thousands of entries.
   */
  setMembers(groups: readonly Group[]): readonly number[] {
    const moves = new Map<number, { readonly left: Set<number>; readonly joined: number[] }>()
    const movesOf = (member: number) => {
      const found = moves.get(member) ?? { left: new Set<number>(), joined: [] }
      moves.set(member, found)
      return found
    }
    for (const { id, members } of groups) {
      const group = this.intern({ kind: 'group', id })
      const before = new Set(this.#members[group])
      const after = new Set(members.map((member) => this.intern(member)))
      for (const member of before) if (!after.has(member)) movesOf(member).left.add(group)
      for (const member of after) if (!before.has(member)) movesOf(member).joined.push(group)
      this.#members[group] = [...after]
    }
    for (const [member, { left, joined }] of moves) {
      const kept = (this.#groups[member] ?? NONE).filter((group) => !left.has(group))
      this.#groups[member] = kept.concat(joined)
    }
    return [...moves.keys()]
  }

  intern(ref: PrincipalRef): number {
    const known = this.find(ref)
    if (known !== undefined) return known
    const { ids, refs } = this.#numbers
    const number = refs.push(ref) - 1
    const numbersById = ids.get(ref.kind)
    if (numbersById === undefined) ids.set(ref.kind, new Map([[ref.id, number]]))
    else numbersById.set(ref.id, number)
    return number
  }

  find({ kind, id }: PrincipalRef): number | undefined {
    return this.#numbers.ids.get(kind)?.get(id)
  }

  ref(number: number): PrincipalRef {
    return this.#numbers.refs[number] as PrincipalRef
  }

  /** The principal, followed by all groups that contain it. */
  withGroups(number: number): readonly number[] {
    return this.#groups[number]?.length
      ? reachable([number], this.#groups, chargeForMemberships)
      : [number]
  }

  /** The principals, followed by the transitive members of those that are groups. */
  withMembers(numbers: readonly number[]): readonly number[] {
    return reachable(numbers, this.#members)
  }
}

export function indexGroups(groups: readonly Group[]): PrincipalIndex {
  const principals = new PrincipalIndex()
  principals.setMembers(groups)
  return principals
}

/** A few thousand groups can have a million memberships among them, so the number of groups does not tell what a search has cost. */
const chargeForMemberships = (count: number): void =>
  chargeCallForListing(count / MEMBERSHIPS_PER_LISTED_RULE)

/** Breadth-first search. */
function reachable(
  from: readonly number[],
  edges: Edges,
  onFollowed?: (edges: number) => void,
): readonly number[] {
  const seen = new Set(from)
  let layer = [...seen]
  let followed = 0
  for (let depth = 0; depth < MAX_GROUP_DEPTH && layer.length > 0; depth++) {
    const next: number[] = []
    for (const each of layer) {
      const targets = edges[each] ?? NONE
      followed += targets.length
      for (const to of targets) {
        if (seen.has(to)) continue
        seen.add(to)
        next.push(to)
      }
    }
    layer = next
  }
  onFollowed?.(followed)
  return [...seen]
}
