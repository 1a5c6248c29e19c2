/**
 * Loads a node's TLS certificates, and reloads them periodically and on request. If new files are
 * unusable, or clients would reject them, the old certificates stay in use, and a finding says so.
 */

import type { X509Certificate } from 'node:crypto'
import type { Log, Meter } from '../base/ports.ts'
import { type Finding, findingOf } from '../core/health/findings.ts'
import { anchorOf, certificateId, certificatesIn, firstToExpire } from '../rpc/certificate-chain.ts'
import { UNTRACED } from '../rpc/certified-clients.ts'
import { checkIdentity, type TlsIdentity } from '../rpc/tls.ts'
import {
  type CertificateProblem,
  certificateProblems,
  chainIn,
  nodeCaOf,
  UNKNOWN_CA,
} from './config/certificate-problems.ts'
import type { TlsConfig } from './config/schema.ts'
import { readTlsFiles } from './config/tls-files.ts'
import { NodeError } from './error.ts'

/** The shard request that delivers new certificates. */
export const CERTIFICATES = 'certificates'

/** Updated in place, so that a restarted worker receives the latest certificates. */
export interface CurrentTls {
  identity: TlsIdentity
}

export interface CertificateWatcherOptions {
  readonly tls: TlsConfig
  readonly current: CurrentTls
  /** The hosts that the certificate should cover. */
  readonly hosts?: readonly string[]
  readonly meter?: Meter
  readonly log: Log
  /** Called with new certificates, which apply to future connections. */
  onReload(identity: TlsIdentity): void
}

const RELOAD_INTERVAL_MS = 10_000
const WARNING_INTERVAL_MS = 86_400_000

/** Throws `NodeError` if the files are unusable. */
export function readTlsIdentity(tls: TlsConfig): TlsIdentity {
  const { files, problems } = readTlsFiles(tls)
  const [problem] = problems
  if (problem) throw new NodeError(`${problem.path.join('.')}: ${problem.message}; ${problem.fix}`)
  try {
    checkIdentity(files)
  } catch (error) {
    const reason = error instanceof Error ? error.message : error
    throw new NodeError(
      `tls.cert: OpenSSL rejects ${tls.cert} (${reason}); issue a new certificate`,
    )
  }
  return files
}

export class CertificateWatcher {
  readonly #options: CertificateWatcherOptions
  readonly #timer: NodeJS.Timeout
  #warnedMs = 0
  /** Why the files were not loaded at the last attempt. Empty if they were. */
  #refusal = ''
  /** What is wrong with the certificates in use, as of the last attempt. */
  #problems: readonly CertificateProblem[] = []
  /** The IDs of the node's certificate, of its CA, and of all CAs that it trusts. */
  #ids = { own: '', ca: '', trusted: [] as string[] }

  constructor(options: CertificateWatcherOptions) {
    this.#options = options
    this.#timer = setInterval(() => this.reload(), RELOAD_INTERVAL_MS).unref()
    this.#check(true)
  }

  /** Reads the files, and switches to them if they changed and are usable. */
  reload(): void {
    const { tls, current, log } = this.#options
    try {
      const identity = { ...current.identity, ...readTlsIdentity(tls) }
      const hasChanged = JSON.stringify(identity) !== JSON.stringify(current.identity)
      if (hasChanged) {
        this.#refuseIfWorse(identity)
        this.#use(identity)
        log.info({}, 'certificates reloaded')
      }
      this.#refusal = ''
      this.#check(hasChanged)
    } catch (error) {
      if (!(error instanceof NodeError)) throw error
      if (this.#refusal !== error.message)
        log.error({ reason: error.message }, 'cannot reload certificates; keeping the old ones')
      this.#refusal = error.message
      this.#check(false)
    }
  }

  /** Makes all ports refuse the certificates with these IDs. */
  revoke(revoked: readonly string[]): void {
    this.#use({ ...this.#options.current.identity, revoked })
  }

  /** `connectionsByCa` counts the client port's open connections, by the ID of their CA. */
  *findings(node: string, connectionsByCa: (id: string) => number): Generator<Finding> {
    const { own, ca, trusted } = this.#ids
    const [problem] = this.#problems
    if (this.#options.current.identity.revoked?.includes(own)) {
      const fix = 'run plasma cert renew --new-key for its file, on its machine'
      yield findingOf('certificate-invalid', node, `its certificate ${own} is revoked`, fix)
    } else if (problem) {
      const { isInvalid, message, detail, fix } = problem
      const cause = isInvalid ? 'certificate-invalid' : 'certificate'
      yield findingOf(cause, node, `its ${message}: ${detail}`, fix)
    }
    if (this.#refusal !== '')
      yield findingOf(
        'certificate-refused',
        node,
        `it keeps its old certificates: ${this.#refusal}`,
      )
    if (trusted.length === 1) yield findingOf('one-ca', node, `it trusts only the CA ${trusted[0]}`)
    if (trusted.length < 2) return
    const uses = trusted.map((id) => `${id} (${connectionsByCa(id)} open connections)`).join(', ')
    const source = ca === '' ? 'another CA' : ca
    const untraced = connectionsByCa(UNTRACED)
    const others = untraced > 0 ? `; ${untraced} more have a certificate of an intermediate CA` : ''
    const text = `its certificate is from ${source}; it trusts ${uses}${others}`
    yield findingOf('several-cas', node, text)
  }

  close(): void {
    clearInterval(this.#timer)
  }

  #use(identity: TlsIdentity): void {
    this.#options.current.identity = identity
    this.#options.onReload(identity)
  }

  #problemsOf({ cert, ca }: TlsIdentity, previous?: string): CertificateProblem[] {
    const { tls, hosts = [] } = this.#options
    return certificateProblems({ cert, ca, hosts, nodeCa: nodeCaOf(tls), previous }, Date.now())
  }

  /** Throws `NodeError` if clients that accept the certificate in use would reject the new one. */
  #refuseIfWorse(next: TlsIdentity): void {
    const { tls, current } = this.#options
    // A CA that an operator has removed must stop counting, whatever that does to this chain.
    if (next.cert === current.identity.cert) return
    const isFatal = ({ isInvalid, message }: CertificateProblem) =>
      isInvalid || message === UNKNOWN_CA
    const problem = this.#problemsOf(next, current.identity.cert).find(isFatal)
    const before = this.#problemsOf(current.identity)
    const wasAsBad = before.some((each) => each.isInvalid || each.message === problem?.message)
    if (problem !== undefined && !wasAsBad)
      throw new NodeError(`${tls.cert}: the ${problem.message}: ${problem.detail}; ${problem.fix}`)
  }

  /** A certificate comes close to its expiry without any change to its file. */
  #check(isNew: boolean): void {
    const { tls, current, log, meter } = this.#options
    const { identity } = current
    const chain = chainIn(identity)
    const trusted = identity.ca === undefined ? [] : certificatesIn(identity.ca)
    this.#ids = {
      own: certificateId(chain[0] as X509Certificate),
      ca: anchorOf(chain, trusted) ?? '',
      trusted: [...new Set(trusted.map(certificateId))],
    }
    const expiry = firstToExpire(chain).validToDate
    meter?.gauge('plasma_certificate_expiry_timestamp_seconds', expiry.getTime() / 1000)
    const before = this.#problems[0]?.message
    this.#problems = this.#problemsOf(identity)
    const isDue = Date.now() - this.#warnedMs >= WARNING_INTERVAL_MS
    if (!isNew && !isDue && before === this.#problems[0]?.message) return
    this.#warnedMs = Date.now()
    for (const { message, ...fields } of this.#problems)
      log.warn({ file: tls.cert, until: expiry.toISOString(), ...fields }, message)
  }
}
