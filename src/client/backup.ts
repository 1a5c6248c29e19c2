/** Downloads a backup of the cluster through `Maintenance.Snapshot`. */

import { type ServiceError, status } from '@grpc/grpc-js'
import { MaintenanceDefinition } from '../rpc/proto/etcdserverpb/maintenance.ts'
import { type Endpoints, responsesOf, StreamSilent } from './endpoints.ts'
import { CallFailed } from './failure.ts'

export interface BackupChunk {
  readonly bytes: Uint8Array
  /** The server's estimate of the bytes that follow. It may grow. */
  readonly remainingBytes: number
}

export interface BackupOptions {
  /** How long the server may send nothing. Default: 60 000. */
  readonly idleMs?: number
}

/**
 * Tries each endpoint until one starts to send, and the first one again, whose connection may have been
 * dead. After that, a failure ends the backup.
 */
export async function* downloadBackup(
  endpoints: Endpoints,
  { idleMs = 60_000 }: BackupOptions,
): AsyncGenerator<BackupChunk, void, void> {
  for (let untried = endpoints.names.length; ; untried--) {
    let hasStarted = false
    try {
      for await (const chunk of download(endpoints, idleMs)) {
        hasStarted = true
        yield chunk
      }
      return
    } catch (error) {
      const mayRetry = error instanceof CallFailed && error.outcome !== 'refused'
      if (hasStarted || !mayRetry || untried === 0 || endpoints.isClosed) throw error
      endpoints.rotate()
    }
  }
}

async function* download(endpoints: Endpoints, idleMs: number): AsyncGenerator<BackupChunk> {
  const { fullName, methods } = MaintenanceDefinition
  const { stream, endpoint, failure } = endpoints.stream(fullName, methods.snapshot, {})
  try {
    for await (const { blob, remainingBytes } of responsesOf(stream, idleMs)) {
      yield { bytes: blob, remainingBytes: Number(remainingBytes) }
    }
  } catch (error) {
    if (!(error instanceof StreamSilent)) throw failure(error as ServiceError)
    const text = `no data for ${idleMs / 1000} s`
    throw new CallFailed(endpoint, status.DEADLINE_EXCEEDED, text, 'not-done')
  }
}
