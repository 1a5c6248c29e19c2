/**
 * A stateless certificate authority (X.509 with P-256 keys), and the certificate files of a new
 * cluster.
 */

import { createHash, createPrivateKey, randomBytes, webcrypto, X509Certificate } from 'node:crypto'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { Set as Asn1Set, BitString, Integer, OctetString, Sequence, Utf8String } from 'asn1js'
import {
  AttributeTypeAndValue,
  AuthorityKeyIdentifier,
  BasicConstraints,
  Certificate,
  Extension,
  ExtKeyUsage,
  GeneralName,
  GeneralNames,
  GeneralSubtree,
  NameConstraints,
  RelativeDistinguishedNames,
} from 'pkijs'
import { deepCopy } from '../../base/deep-copy.ts'
import { isWildcard, parseIp } from '../../base/ip.ts'
import { machineAddresses, withoutZone } from '../../node/config/addresses.ts'

/** A certificate and its private key, both PEM-encoded. The key is in PKCS #8 format. */
export interface CertificateWithKey {
  readonly cert: string
  readonly key: string
}

/** The subject, host names and lifetime of a certificate to issue. */
export interface CertificateRequest {
  /** The subject's common name. */
  readonly name: string
  /** The subject's organizations, which Kubernetes reads as groups. */
  readonly organizations?: readonly string[]
  /** Host names and IP addresses of a server. Empty for a client certificate. */
  readonly hosts: readonly string[]
  /** The SPIFFE ID, such as `spiffe://demo/service-account/ci`. */
  readonly uri?: string
  readonly days: number
}

type Key = webcrypto.CryptoKey
type KeyPair = webcrypto.CryptoKeyPair

const DAY_MS = 86_400_000
/** Certificates are backdated to tolerate clock skew. */
const BACKDATE_MS = 3_600_000

const ECDSA = { name: 'ECDSA', namedCurve: 'P-256' }
const OID = {
  commonName: '2.5.4.3',
  organization: '2.5.4.10',
  subjectKey: '2.5.29.14',
  keyUsage: '2.5.29.15',
  alternativeNames: '2.5.29.17',
  basicConstraints: '2.5.29.19',
  nameConstraints: '2.5.29.30',
  authorityKey: '2.5.29.35',
  extendedKeyUsage: '2.5.29.37',
  serverAuth: '1.3.6.1.5.5.7.3.1',
  clientAuth: '1.3.6.1.5.5.7.3.2',
}
/** Key usage bits (RFC 5280, 4.2.1.3): digitalSignature, and keyCertSign with cRLSign. */
const SIGN = { bits: 0x80, unused: 7 }
const SIGN_CERTIFICATES = { bits: 0x06, unused: 1 }

/** A certificate authority with a P-256 key. It keeps no state other than `issued`. */
export class Authority {
  readonly issued: CertificateWithKey
  readonly #certificate: Certificate
  readonly #key: Key

  private constructor(issued: CertificateWithKey, certificate: Certificate, key: Key) {
    this.issued = issued
    this.#certificate = certificate
    this.#key = key
  }

  static async create(
    name: string,
    days: number,
    organizations: readonly string[] = [],
  ): Promise<Authority> {
    const request = { name, organizations: [...organizations], hosts: [], days }
    const keys = await newKeys()
    const certificate = await unsignedCertificate(request, keys.publicKey)
    certificate.issuer = certificate.subject
    certificate.extensions = [
      extension(OID.basicConstraints, true, new BasicConstraints({ cA: true }).toSchema()),
      keyUsage(SIGN_CERTIFICATES),
      extension(OID.subjectKey, false, keyIdentifier(certificate)),
    ]
    await certificate.sign(keys.privateKey, 'SHA-256')
    return new Authority(await toPem(certificate, keys), certificate, keys.privateKey)
  }

  /** Loads an existing CA from its certificate and key. Throws unless the key is a P-256 key. */
  static async load(given: CertificateWithKey): Promise<Authority> {
    const issued = deepCopy(given)
    const der = createPrivateKey(issued.key).export({ format: 'der', type: 'pkcs8' })
    const key = await webcrypto.subtle.importKey('pkcs8', der, ECDSA, false, ['sign'])
    const certificate = Certificate.fromBER(Uint8Array.from(new X509Certificate(issued.cert).raw))
    return new Authority(issued, certificate, key)
  }

  /**
   * Issues an intermediate CA for the certificates of nodes. Every node has its key, so it must not
   * be able to name an IAM principal: its name constraints allow no URI, and thus no SPIFFE ID.
   */
  async issueNodeAuthority(
    name: string,
    days: number,
    organizations: readonly string[] = [],
  ): Promise<CertificateWithKey> {
    // X.509 has no pattern for all URIs, so the only permitted host is also excluded.
    const none = [new GeneralSubtree({ base: new GeneralName({ type: 6, value: 'none.invalid' }) })]
    const names = new NameConstraints({ permittedSubtrees: none, excludedSubtrees: none })
    const constraints = new BasicConstraints({ cA: true, pathLenConstraint: 0 })
    return this.#sign({ name, organizations, hosts: [], days }, [
      extension(OID.basicConstraints, true, constraints.toSchema()),
      keyUsage(SIGN_CERTIFICATES),
      extension(OID.nameConstraints, true, names.toSchema()),
    ])
  }

  /**
   * Issues a certificate with a new key. A server's certificate also allows client authentication,
   * because nodes act as both.
   */
  async issue(request: CertificateRequest): Promise<CertificateWithKey> {
    const isServer = request.hosts.length > 0
    const keyPurposes = isServer ? [OID.serverAuth, OID.clientAuth] : [OID.clientAuth]
    return this.#sign(request, [
      extension(OID.basicConstraints, true, new BasicConstraints({ cA: false }).toSchema()),
      keyUsage(SIGN),
      extension(OID.extendedKeyUsage, false, new ExtKeyUsage({ keyPurposes }).toSchema()),
      ...(isServer || request.uri !== undefined ? [alternativeNames(request)] : []),
    ])
  }

  /**
   * Signs a certificate again for `days`, with the same subject and key. Only one file then
   * changes, so that no reader can find a new certificate beside an old key. `hosts` are added to
   * its names.
   */
  async renew(cert: string, days: number, hosts: readonly string[]): Promise<string> {
    const certificate = Certificate.fromBER(Uint8Array.from(new X509Certificate(cert).raw))
    stamp(certificate, days)
    certificate.issuer = this.#certificate.subject
    certificate.extensions = (certificate.extensions ?? []).map((each) => {
      if (each.extnID === OID.authorityKey) return this.#authorityKey()
      if (each.extnID !== OID.alternativeNames) return each
      return alternativeNames({ hosts }, each.parsedValue.altNames)
    })
    await certificate.sign(this.#key, 'SHA-256')
    return pem('CERTIFICATE', certificate.toSchema().toBER())
  }

  async #sign(given: CertificateRequest, extensions: Extension[]): Promise<CertificateWithKey> {
    const request = deepCopy(given)
    const keys = await newKeys()
    const certificate = await unsignedCertificate(request, keys.publicKey)
    certificate.issuer = this.#certificate.subject
    const subjectKey = extension(OID.subjectKey, false, keyIdentifier(certificate))
    certificate.extensions = [...extensions, subjectKey, this.#authorityKey()]
    await certificate.sign(this.#key, 'SHA-256')
    return toPem(certificate, keys)
  }

  /** A loaded CA may have derived its key identifier by another method. */
  #authorityKey(): Extension {
    const own = this.#certificate.extensions?.find(({ extnID }) => extnID === OID.subjectKey)
    const identifier = own?.parsedValue ?? keyIdentifier(this.#certificate)
    const value = new AuthorityKeyIdentifier({ keyIdentifier: identifier })
    return extension(OID.authorityKey, false, value.toSchema())
  }
}

const newKeys = (): Promise<KeyPair> =>
  webcrypto.subtle.generateKey(ECDSA, true, ['sign', 'verify'])

/** A certificate without issuer, extensions and signature. */
async function unsignedCertificate(
  { name, organizations = [], days }: CertificateRequest,
  publicKey: Key,
): Promise<Certificate> {
  const certificate = new Certificate()
  certificate.version = 2
  certificate.subject = distinguishedName([
    ...organizations.map((each) => [OID.organization, each] as const),
    [OID.commonName, name],
  ])
  stamp(certificate, days)
  await certificate.subjectPublicKeyInfo.importKey(publicKey)
  return certificate
}

/** Gives a certificate a new serial number, and makes it valid from now on. */
function stamp(certificate: Certificate, days: number): void {
  const nowMs = Date.now()
  certificate.serialNumber = new Integer({ valueHex: toPositiveInteger(randomBytes(16)) })
  certificate.notBefore.value = new Date(nowMs - BACKDATE_MS)
  certificate.notAfter.value = new Date(nowMs + days * DAY_MS)
}

/** PKI.js would put all attributes into one unsorted set, which is not valid DER. */
function distinguishedName(
  attributes: readonly (readonly [type: string, value: string])[],
): RelativeDistinguishedNames {
  const sets = attributes.map(([type, value]) => {
    const attribute = new AttributeTypeAndValue({ type, value: new Utf8String({ value }) })
    return new Asn1Set({ value: [attribute.toSchema()] })
  })
  return RelativeDistinguishedNames.fromBER(new Sequence({ value: sets }).toBER())
}

/** Sets the leading bits so that the ASN.1 integer is positive and minimally encoded. */
function toPositiveInteger(bytes: Uint8Array): ArrayBuffer {
  const first = ((bytes[0] as number) & 0x3f) | 0x40
  return Uint8Array.from([first, ...bytes.subarray(1)]).buffer
}

interface Schema {
  toBER(): ArrayBuffer
}

const extension = (extnID: string, critical: boolean, schema: Schema): Extension =>
  new Extension({ extnID, critical, extnValue: schema.toBER() })

function keyUsage({ bits, unused }: { bits: number; unused: number }): Extension {
  const valueHex = Uint8Array.of(bits).buffer
  return extension(OID.keyUsage, true, new BitString({ valueHex, unusedBits: unused }))
}

/** The key identifier, by method 1 of RFC 7093. */
function keyIdentifier({ subjectPublicKeyInfo }: Certificate): OctetString {
  const key = subjectPublicKeyInfo.subjectPublicKey.valueBlock.valueHexView
  const hash = createHash('sha256').update(key).digest().subarray(0, 20)
  return new OctetString({ valueHex: Uint8Array.from(hash).buffer })
}

function alternativeNames(
  { hosts, uri }: Pick<CertificateRequest, 'hosts' | 'uri'>,
  existing: readonly GeneralName[] = [],
): Extension {
  const uris = uri === undefined ? [] : [new GeneralName({ type: 6, value: uri })]
  const names = hosts.map((host) => {
    const address = parseIp(host)
    if (address === undefined) return new GeneralName({ type: 2, value: host })
    const valueHex = Uint8Array.from(address.toByteArray()).buffer
    return new GeneralName({ type: 7, value: new OctetString({ valueHex }) })
  })
  return extension(
    OID.alternativeNames,
    false,
    new GeneralNames({ names: [...existing, ...names, ...uris] }).toSchema(),
  )
}

async function toPem(
  certificate: Certificate,
  { privateKey }: KeyPair,
): Promise<CertificateWithKey> {
  const key = await webcrypto.subtle.exportKey('pkcs8', privateKey)
  return {
    cert: pem('CERTIFICATE', certificate.toSchema().toBER()),
    key: pem('PRIVATE KEY', key),
  }
}

function pem(label: string, bytes: ArrayBuffer): string {
  const lines = Buffer.from(bytes).toString('base64').replace(/.{64}/g, '$&\n').trimEnd()
  return `-----BEGIN ${label}-----\n${lines}\n-----END ${label}-----\n`
}

export interface NewFile {
  readonly path: string
  readonly text: string
  /** Whether only the owner may read the file. */
  readonly secret: boolean
  /**
   * Keeps the file from going to the owner of its folder. It marks the keys that a node must not be
   * able to read, because the code of its actors could then act as an administrator.
   */
  readonly staysWithCreator?: boolean
}

/** Long, because replacing the CA affects every client. */
export const AUTHORITY_DAYS = 3650
export const CERTIFICATE_DAYS = 825

export interface CertifiedNode {
  readonly name: string
  /** The names and addresses by which clients reach the node, besides its name and loopback. */
  readonly hosts: readonly string[]
  /** Where its files go. */
  readonly directory: string
}

export interface CertifiedCluster {
  readonly nodes: readonly CertifiedNode[]
  readonly cluster: string
  /**
   * Where to write the CA's key. Default: it is discarded, because it can sign for any principal.
   */
  readonly caKey?: string | undefined
}

/** The name of the node CA's files. No node can have it. */
export const NODE_AUTHORITY = 'node_ca'

export const pairFiles = (
  directory: string,
  name: string,
  { cert, key }: CertificateWithKey,
): NewFile[] => [
  { path: join(directory, `${name}.crt`), text: cert, secret: false },
  { path: join(directory, `${name}.key`), text: key, secret: true },
]

export const caKeyFile = (path: string, { issued }: Authority): NewFile => ({
  path,
  text: issued.key,
  secret: true,
  staysWithCreator: true,
})

/**
 * Generates a cluster's CA and its node CA. The `mark` of a successor makes their names differ from
 * the old ones, because some TLS libraries find a certificate's CA by its name alone.
 */
export async function newAuthorities(cluster: string, mark?: string) {
  const marks = mark === undefined ? [] : [mark]
  const root = await Authority.create(`${cluster} CA`, AUTHORITY_DAYS, marks)
  return {
    root,
    nodeCa: await root.issueNodeAuthority(`${cluster} node CA`, AUTHORITY_DAYS, marks),
  }
}

/**
 * Generates a CA, the node CA, a certificate for each node, and one for a client. The client's goes
 * into `directory`.
 */
export async function newCertificates(
  directory: string,
  { nodes, cluster, caKey }: CertifiedCluster,
): Promise<NewFile[]> {
  const { root: authority, nodeCa: issuer } = await newAuthorities(cluster)
  const days = CERTIFICATE_DAYS
  const files: NewFile[] = []
  for (const each of new Set([directory, ...nodes.map((node) => node.directory)])) {
    files.push({ path: join(each, 'ca.crt'), text: authority.issued.cert, secret: false })
    files.push(...pairFiles(each, NODE_AUTHORITY, issuer))
  }
  if (caKey !== undefined) files.push(caKeyFile(caKey, authority))
  for (const { name, hosts, directory: own } of nodes)
    files.push(
      ...pairFiles(own, name, await authority.issue({ name, hosts: hostsOf(name, hosts), days })),
    )
  const uri = `spiffe://${cluster}/service-account/client`
  return [
    ...files,
    ...pairFiles(
      directory,
      'client',
      await authority.issue({ name: 'client', hosts: [], uri, days }),
    ),
  ]
}

/** Generates a node's key, and its certificate followed by those of `issuer`. */
export async function issueNodeCertificate(
  issuer: CertificateWithKey,
  name: string,
  hosts: readonly string[],
  days = CERTIFICATE_DAYS,
): Promise<CertificateWithKey> {
  const authority = await Authority.load(issuer)
  const { cert, key } = await authority.issue({ name, hosts: hostsOf(name, hosts), days })
  return { cert: `${cert}${issuer.cert}`, key }
}

const hostsOf = (name: string, hosts: readonly string[]): string[] => [
  ...new Set([name, 'localhost', '127.0.0.1', '::1', ...hosts]),
]

/**
 * Returns the names and addresses by which clients may reach a node that listens on this machine at
 * `host`.
 */
export const hostsOfThisMachine = (host: string): string[] => [
  hostname(),
  ...(isWildcard(host) ? machineAddresses() : [withoutZone(host)]),
]
