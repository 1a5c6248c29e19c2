import { type Method, service } from '../../rpc/grpc/service.ts'
import { ElectionDefinition } from '../../rpc/proto/v3electionpb/v3election.ts'
import { LockDefinition } from '../../rpc/proto/v3lockpb/v3lock.ts'

/** `v3lockpb.Lock` and `v3electionpb.Election`. All their methods return UNIMPLEMENTED. */
export const lockServices = (): readonly Method[] => [
  ...service(LockDefinition, {}),
  ...service(ElectionDefinition, {}),
]
