/**
 * Questions about decisions, from protobuf to what the engine is asked. What a caller says of a request is believed if
 * it may `iam:decision:ask`, as those do that guard something themselves; of others, address and time are their own.
 */

import { decide } from '../../core/iam/decide.ts'
import type { Snapshot } from '../../core/iam/snapshot.ts'
import type {
  Asked,
  PrincipalRef,
  RequestContext,
  ResourceRef,
  Scalar,
} from '../../core/iam/types.ts'
import { comparable } from '../../core/iam/written-id.ts'
import type { Call } from '../../rpc/grpc/service.ts'
import { Status } from '../../rpc/grpc/status.ts'
import type * as wire from '../../rpc/proto/iam/v1/iam.ts'
import { eachIn, inField, principalOf, timeOf, WrongField } from './formats/shapes.ts'
import type { PolicyCache } from './state/policy-cache.ts'
import { invalid, statusOf } from './statuses.ts'

type Places = Pick<PolicyCache, 'located'>
type Place = Pick<Asked, 'resource' | 'parts'>
type Who = Pick<Call, 'caller' | 'peer'>

/** At once: each is asked about every part that a project has of it, and there may be thousands. */
const RANGES_MAX = 20

/** The one who asks, during one call: what holds for all its questions is found out once. */
export class Asker {
  readonly #who: Who
  readonly #snapshot: Snapshot
  readonly #places: Places
  /** Of the call itself. */
  readonly #context: RequestContext

  constructor(who: Who, snapshot: Snapshot, places: Places) {
    this.#who = who
    this.#snapshot = snapshot
    this.#places = places
    this.#context = contextOf(undefined, who)
  }

  /** Throws `WrongField`. A status: the caller may not ask that. */
  asked({ principal, action, resource: on, context }: wire.AuthorizeRequest): Asked | Status {
    const about = aboutWhom(principal, this.#who)
    const place = placeOf(on, this.#places)
    const isTrusted = this.mayAsk(place)
    const self = isSelf(about, this.#who)
    if (!isTrusted && !self) return NOT_ABOUT_OTHERS
    const given = isTrusted && context !== undefined ? contextOf(context, this.#who) : this.#context
    const ceiling = self ? this.#who.caller?.ceiling : undefined
    const asked = { principal: about, action, ...place, context: given }
    return ceiling === undefined ? asked : { ...asked, ceiling }
  }

  /** Several, or why one of them may not be asked. */
  all(field: string, requests: readonly wire.AuthorizeRequest[]): readonly Asked[] | Status {
    const ranges = requests.filter(({ resource }) => resource?.end !== undefined)
    if (ranges.length > RANGES_MAX) return invalid(field, `${RANGES_MAX} about ranges at most`)
    const all = eachIn(field, requests, (each) => this.asked(each))
    return all.find((each) => each instanceof Status) ?? (all as Asked[])
  }

  /** About others, and with circumstances that are believed: of a range who may ask about all of it. */
  mayAsk({ resource, parts }: Place): boolean {
    const { caller } = this.#who
    if (caller === undefined) return true
    const { principal, ceiling } = caller
    const about = { principal, action: 'iam:decision:ask', resource, context: this.#context }
    const asked = parts === undefined ? about : { ...about, parts }
    return decide(this.#snapshot, ceiling === undefined ? asked : { ...asked, ceiling }).allowed
  }
}

/** Of the caller itself, unless somebody is named. */
export function aboutWhom(named: wire.PrincipalRef | undefined, { caller }: Who): PrincipalRef {
  if (named === undefined && caller !== undefined) return caller.principal
  return inField('principal', () => principalOf(named))
}

/** What the cluster itself keeps. Of all else those who guard it know where it lies. */
const KEPT = new Set(['key', 'lease', 'namespace', 'system'])

/** Where it lies, as the gate finds it for a request: what a project has is the project's, whatever a question says. */
export const placeOf = (resource: wire.ResourceRef | undefined, policy: Places) =>
  policy.located(comparable(inField('resource', () => resourceOf(resource))))

function resourceOf(resource: wire.ResourceRef | undefined): ResourceRef {
  if (resource === undefined) throw new WrongField('', 'is missing: say what it is about')
  const { kind, id, orgId, projectId, ownerId, labels, attributes, end } = resource
  // Of a batch this is what costs most: so no list and no copy is made of what is not there.
  const ref: { -readonly [K in keyof ResourceRef]: ResourceRef[K] } = { kind, id, labels }
  if (end !== undefined) ref.end = end
  // Records say whose these are, and whose all of a range is: who could claim them would be told of others' rules.
  if (!KEPT.has(kind) && end === undefined) {
    if (orgId !== '') ref.org = orgId
    if (projectId !== '') ref.project = projectId
  }
  if (ownerId !== '') ref.owner = ownerId
  if (Object.keys(attributes).length > 0) ref.attributes = scalarsOf(attributes)
  return ref
}

const scalarsOf = (attributes: wire.ResourceRef['attributes']): Record<string, Scalar> =>
  Object.fromEntries(
    Object.entries(attributes).flatMap(([name, { value }]): [string, Scalar][] =>
      value === undefined ? [] : [[name, value.value]],
    ),
  )

export function contextOf(
  given: wire.AuthzContext | undefined,
  { peer }: Pick<Who, 'peer'>,
): RequestContext {
  if (given === undefined) return { nowMs: Date.now(), sourceIp: peer.address }
  const { sourceIp, timestamp, httpMethod, requestPath, metadata } = given
  return {
    nowMs: timestamp === 0n ? Date.now() : timeOf('context.timestamp', timestamp * 1000n),
    ...(sourceIp !== '' && { sourceIp }),
    attributes: {
      ...metadata,
      ...(httpMethod !== '' && { 'http-method': httpMethod }),
      ...(requestPath !== '' && { 'request-path': requestPath }),
    },
  }
}

export const isSelf = ({ kind, id }: PrincipalRef, { caller }: Who): boolean =>
  caller?.principal.kind === kind && caller.principal.id === id

export const NOT_ABOUT_OTHERS: Status = statusOf({
  reason: 'denied',
  text: 'you may ask about yourself; about others needs iam:decision:ask at the resource',
})
