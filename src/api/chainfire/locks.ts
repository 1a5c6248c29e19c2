/** `v3lockpb.Lock` and `v3electionpb.Election`: known by name, answered UNIMPLEMENTED. */

import { type Method, service } from '../../rpc/grpc/service.ts'
import { ElectionDefinition } from '../../rpc/proto/v3electionpb/v3election.ts'
import { LockDefinition } from '../../rpc/proto/v3lockpb/v3lock.ts'

export const lockServices = (): readonly Method[] => [
  ...service(LockDefinition, {}),
  ...service(ElectionDefinition, {}),
]
