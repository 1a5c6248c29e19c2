/** Reads and validates the files of the `tls` config section. */

import { createPrivateKey, type X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { certificatesIn } from '../../rpc/certificate-chain.ts'
import type { Violation } from './problem.ts'
import type { TlsConfig } from './schema.ts'

export type ClientAuth = 'none' | 'optional' | 'required'

/** PEM contents. */
export interface TlsFiles {
  readonly cert: string
  readonly key: string
  readonly ca: string | undefined
  readonly clientAuth: ClientAuth
}

export interface ReadTls {
  readonly files: TlsFiles
  /** Empty if the files are usable. */
  readonly problems: readonly Violation[]
}

/** As in etcd, setting a CA requires client certificates by default. */
export const clientAuthOf = ({ clientAuth, ca }: TlsConfig): ClientAuth =>
  clientAuth ?? (ca === undefined ? 'none' : 'required')

export function readTlsFiles(tls: TlsConfig): ReadTls {
  const problems: Violation[] = []
  const read = (key: FileKey, check: (pem: string) => void): string => {
    const [text, problem] = readOne(key, tls[key] as string, check)
    if (problem !== undefined) problems.push(problem)
    return text
  }
  const cert = read('cert', certificatesIn)
  const key = read('key', createPrivateKey)
  const ca = tls.ca === undefined ? undefined : read('ca', certificatesIn)
  if (problems.length === 0 && !keyMatches(cert, key)) {
    const message = `${tls.key} is not the key of the certificate in ${tls.cert}`
    problems.push({ path: ['tls', 'key'], message, fix: 'use a matching certificate and key' })
  }
  return { files: { cert, key, ca, clientAuth: clientAuthOf(tls) }, problems }
}

/**
 * Reads the CA that issues certificates to joining nodes. Returns the reason if there is none to
 * use. `choose` selects one certificate of a file that has several CAs.
 */
export function readIssuer(
  tls: Pick<TlsConfig, 'issuerCert' | 'issuerKey'>,
  choose?: (all: readonly X509Certificate[], key: string) => X509Certificate | undefined,
): { readonly cert: string; readonly key: string } | string {
  const { issuerCert, issuerKey } = tls
  if (issuerCert === undefined || issuerKey === undefined) {
    return 'tls.issuerCert and tls.issuerKey are not set'
  }
  const [text, certProblem] = readOne('cert', issuerCert, certificatesIn)
  const [key, keyProblem] = readOne('key', issuerKey, createPrivateKey)
  const problem = certProblem ?? keyProblem
  if (problem !== undefined) return problem.message
  const cert = choose?.(certificatesIn(text), key)?.toString() ?? text
  const [{ ca, publicKey }] = certificatesIn(cert) as [X509Certificate]
  if (!ca || publicKey.asymmetricKeyDetails?.namedCurve !== 'prime256v1') {
    return `${issuerCert} is not the certificate of a CA with a P-256 key`
  }
  return keyMatches(cert, key) ? { cert, key } : `${issuerKey} is not the key of ${issuerCert}`
}

type FileKey = 'cert' | 'key' | 'ca'

const CONTENT_NAMES: Readonly<Record<FileKey, string>> = {
  cert: 'certificate',
  key: 'private key',
  ca: 'certificate',
}

function readOne(
  key: FileKey,
  file: string,
  check: (pem: string) => void,
): [text: string, problem?: Violation] {
  const path = ['tls', key]
  let text: string
  try {
    text = readFileSync(file, 'utf8')
  } catch (error) {
    return ['', { path, ...unreadable(file, codeOf(error)) }]
  }
  try {
    check(text)
    return [text]
  } catch {
    return [text, { path, ...unusable(file, text, CONTENT_NAMES[key]) }]
  }
}

function unreadable(file: string, code: string): Omit<Violation, 'path'> {
  if (code !== 'ENOENT') {
    return { message: `${file} cannot be read (${code})`, fix: 'check its permissions' }
  }
  const fix = 'fix the path, or generate certificates with `plasma init --tls`'
  return { message: `file ${file} not found`, fix }
}

/** Encrypted keys contain `ENCRYPTED`, in the PKCS #8 label or the legacy Proc-Type header. */
function unusable(file: string, text: string, message: string): Omit<Violation, 'path'> {
  return /^-----BEGIN .*KEY-----$/m.test(text) && text.includes('ENCRYPTED')
    ? { message: `${file} is encrypted`, fix: 'use a key without a passphrase' }
    : { message: `${file} contains no PEM ${message}`, fix: 'check the path' }
}

function keyMatches(cert: string, key: string): boolean {
  return (certificatesIn(cert)[0] as X509Certificate).checkPrivateKey(createPrivateKey(key))
}

const codeOf = (error: unknown): string =>
  error instanceof Error && 'code' in error ? String(error.code) : ''
