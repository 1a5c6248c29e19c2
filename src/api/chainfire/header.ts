import type { ResponseHeader } from '../../rpc/proto/etcdserverpb/header.ts'
import type { Header } from '../chainfire/router/chainfire.ts'
import type { Membership } from './member-list.ts'

export function headerOf({ clusterId, memberId }: Membership, header: Header): ResponseHeader {
  return {
    clusterId,
    memberId,
    revision: BigInt(header.revision),
    raftTerm: BigInt(header.term),
  }
}
