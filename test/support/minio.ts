/** Runs MinIO, a real S3-compatible server, with one bucket named `backups`. */

import { spawnSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { Child } from './child.ts'
import type { LabHost } from './lab.ts'

/** Options for a test that uses MinIO. */
export const NEEDS_MINIO = {
  skip:
    spawnSync('minio', ['--version']).status !== 0 &&
    process.env.CI !== 'true' &&
    "needs minio, from conda-forge's minio-server",
}

export const S3_KEY = { accessKeyId: 'plasma', secretAccessKey: 'secret-of-the-bucket' }

export async function startMinio(
  directory: string,
  address: string,
  host?: LabHost,
): Promise<Child> {
  mkdirSync(join(directory, 'backups'), { recursive: true })
  const args = ['server', directory, '--address', address, '--certs-dir', `${directory}-certs`]
  const env = {
    MINIO_ROOT_USER: S3_KEY.accessKeyId,
    MINIO_ROOT_PASSWORD: S3_KEY.secretAccessKey,
    MINIO_BROWSER: 'off',
    MINIO_UPDATE: 'off',
  }
  const server = host?.spawn('minio', args, { env }) ?? new Child('minio', args, { env })
  await server.waitForLine(/API: http/, 60_000)
  return server
}
