/** Runs MinIO, a real S3-compatible server, with one bucket named `backups`. */

import { spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Authority } from '../../src/cli/init/certificates.ts'
import { Child } from './child.ts'
import type { LabHost } from './lab.ts'

/** Options for a test that uses MinIO. */
export const NEEDS_MINIO = {
  skip:
    spawnSync('minio', ['--version']).status !== 0 &&
    process.env.CI !== 'true' &&
    "needs minio, from conda-forge's minio-server",
}

const [ACCESS_KEY, SECRET] = ['plasma', 'secret-of-the-bucket']

/** Writes the server's secret into a directory, and returns the keys of `backup.s3` that use it. */
export function accessKeyIn(directory: string) {
  const secretAccessKeyFile = join(directory, 's3-secret')
  writeFileSync(secretAccessKeyFile, `${SECRET}\n`)
  return { accessKeyId: ACCESS_KEY, secretAccessKeyFile }
}

/** With a certificate and its key in `DIRECTORY-certs`, it serves HTTPS. */
export async function startMinio(
  directory: string,
  address: string,
  host?: LabHost,
): Promise<Child> {
  mkdirSync(join(directory, 'backups'), { recursive: true })
  const args = ['server', directory, '--address', address, '--certs-dir', `${directory}-certs`]
  const env = {
    MINIO_ROOT_USER: ACCESS_KEY,
    MINIO_ROOT_PASSWORD: SECRET,
    MINIO_BROWSER: 'off',
    MINIO_UPDATE: 'off',
  }
  const server = host?.spawn('minio', args, { env }) ?? new Child('minio', args, { env })
  await server.waitForLine(/API: http/, 60_000)
  return server
}

/** Makes the server of `directory` use TLS once it starts, and returns its private CA in PEM. */
export async function certifyMinio(directory: string, host: string): Promise<string> {
  const authority = await Authority.create('the CA of the object store', 1)
  const { cert, key } = await authority.issue({ name: 's3', hosts: [host], days: 1 })
  mkdirSync(`${directory}-certs`)
  writeFileSync(`${directory}-certs/public.crt`, cert)
  writeFileSync(`${directory}-certs/private.key`, key)
  return authority.issued.cert
}
