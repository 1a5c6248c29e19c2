/**
 * Maps resources to the projects that own them. A lookup tries each distinct prefix length, longest
 * first, so its cost does not depend on the number of projects.
 */

import { OrderedMap } from '../../../base/ordered-map.ts'
import { ResourcePattern } from '../pattern.ts'
import { parseId } from '../resource-id.ts'
import type { AuthorizationRequest, ResourceRef } from '../types.ts'
import type { ProjectRecord } from './records.ts'

interface Owned {
  readonly pattern: ResourcePattern
  readonly org: string
  readonly project: string
}

export class Tenancy {
  /** By kind, then by the pattern's ID or prefix. */
  readonly #owned = new Map<string, Map<string, Owned>>()
  /** Sorted copies of `#owned`, built on the first range lookup of a kind. */
  readonly #ordered = new Map<string, OrderedMap<Owned>>()
  readonly #lengths: readonly number[]

  constructor(projects: readonly ProjectRecord[]) {
    const lengths = new Set<number>()
    for (const { id, resources } of projects) {
      const [org = '', project = ''] = id.split('/')
      for (const text of resources) {
        const slash = text.indexOf('/')
        const kind = text.slice(0, slash)
        const name = parseId(kind, text.slice(slash + 1).replace(/\*$/, ''))
        const ofKind = this.#owned.get(kind) ?? new Map<string, Owned>()
        this.#owned.set(kind, ofKind)
        ofKind.set(name, { pattern: new ResourcePattern(text), org, project })
        lengths.add(name.length)
      }
    }
    this.#lengths = [...lengths].sort((a, b) => b - a)
  }

  /** Adds the org and project to a resource if one project owns all of it. */
  withProject(resource: ResourceRef): ResourceRef {
    const ofKind = this.#owned.get(resource.kind)
    if (ofKind === undefined) return resource
    for (const length of this.#lengths) {
      if (length > resource.id.length) continue
      const owned = ofKind.get(resource.id.slice(0, length))
      if (owned?.pattern.matches(resource)) {
        return { ...resource, org: owned.org, project: owned.project }
      }
    }
    return resource
  }

  /** Like `withProject`, but a range without a single owner also gets its per-project subranges. */
  locate(resource: ResourceRef): Pick<AuthorizationRequest, 'resource' | 'subranges'> {
    const located = this.withProject(resource)
    if (resource.end === undefined || located !== resource) return { resource: located }
    let subranges: readonly ResourceRef[] | undefined
    return {
      resource,
      subranges: () => {
        subranges ??= this.subrangesOf(resource)
        return subranges
      },
    }
  }

  /** The subranges of `range` that projects own. */
  subrangesOf(range: ResourceRef): readonly ResourceRef[] {
    const subranges: ResourceRef[] = []
    const visit = ({ pattern, org, project }: Owned): true => {
      if (pattern.intersects(range))
        subranges.push({ ...pattern.intersection(range), org, project })
      return true
    }
    const ofKind = this.#owned.get(range.kind)
    if (ofKind === undefined) return subranges
    // A pattern that sorts before the range intersects it only if it is a prefix of the first ID.
    for (const length of this.#lengths) {
      const owned = length < range.id.length && ofKind.get(range.id.slice(0, length))
      if (owned) visit(owned)
    }
    this.#sorted(range.kind, ofKind).walk(range.id, range.end || undefined, (_, owned) =>
      visit(owned),
    )
    return subranges
  }

  #sorted(kind: string, ofKind: ReadonlyMap<string, Owned>): OrderedMap<Owned> {
    let ordered = this.#ordered.get(kind)
    if (ordered === undefined) {
      ordered = new OrderedMap()
      for (const [name, owned] of ofKind) ordered.set(name, owned)
      this.#ordered.set(kind, ordered)
    }
    return ordered
  }
}
