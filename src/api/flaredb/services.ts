/** FlareDB's services, in the order of their file. */

import type { Method } from '../../rpc/grpc/service.ts'
import type { AsyncFlareRouter } from '../flaredb/router/async-router.ts'
import type { Gate } from '../gate/gate.ts'
import { adminService } from './admin-service.ts'
import { casService } from './cas-service.ts'
import { kvService } from './kv-service.ts'
import { rawService } from './raw-service.ts'
import { txnService } from './txn-service.ts'

export const flareServices = (
  flare: AsyncFlareRouter,
  gate: Gate,
): readonly (readonly Method[])[] => [
  rawService(flare),
  casService(flare),
  kvService(flare),
  txnService(flare),
  adminService(flare, gate),
]
