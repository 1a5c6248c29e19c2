/** Lists and changes the members of a cluster. A member is given by its name or its ID in hex. */

import {
  type ClusterMember,
  type ListMembersResponse,
  MembershipDefinition,
  type MemberChange as WireChange,
} from '../../rpc/proto/plasma/v1/membership.ts'
import type { CallOptions, Endpoints, UnaryMethod } from '../endpoints.ts'

export type { ClusterMember }
export type MemberList = ListMembersResponse

/** The change is recorded, and the cluster will complete it. `list` shows its progress. */
export interface MemberChange extends WireChange {
  readonly member: ClusterMember
}

export interface NewMember {
  /** Default: the joining node chooses. */
  readonly name?: string | undefined
  /** Default: the role of the replaced member, or else `voter`. */
  readonly role?: 'voter' | 'learner' | 'store' | undefined
  /** A member to remove once the new one has joined. */
  readonly replaces?: string | undefined
}

const { fullName, methods } = MembershipDefinition

export class Members {
  readonly #endpoints: Endpoints

  constructor(endpoints: Endpoints) {
    this.#endpoints = endpoints
  }

  /** Without a quorum, returns the endpoint's last known list with `stale` set. */
  list(options: CallOptions = {}): Promise<MemberList> {
    return this.#endpoints.read(fullName, methods.listMembers, {}, options)
  }

  /** Reserves a place, which a node takes with a ticket for it. */
  add(member: NewMember = {}, options: CallOptions = {}): Promise<MemberChange> {
    const { name = '', role = '', replaces = '' } = member
    return this.#change(methods.addMember, { name, role, replaces }, options)
  }

  promote(member: string, options: CallOptions = {}): Promise<MemberChange> {
    return this.#change(methods.promoteMember, { member }, options)
  }

  remove(member: string, options: CallOptions = {}): Promise<MemberChange> {
    return this.#change(methods.removeMember, { member }, options)
  }

  /** Whether the endpoint knows that the removal of this ID is complete. It needs no valid token. */
  async isRemoved(id: string, options: CallOptions = {}): Promise<boolean> {
    return (await this.#endpoints.read(fullName, methods.checkRemoval, { id }, options)).removed
  }

  async #change<Request>(
    method: UnaryMethod<Request, WireChange>,
    request: Request,
    options: CallOptions,
  ): Promise<MemberChange> {
    const { response } = await this.#endpoints.write(fullName, method, request, options)
    return response as MemberChange
  }
}
