/** Loading and reloading of a node's certificates, and warnings about their validity. */

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { after, before, describe, it } from 'node:test'
import type { Log } from '../../src/base/ports.ts'
import {
  Authority,
  type CertificateWithKey,
  issueNodeCertificate,
} from '../../src/cli/init/certificates.ts'
import { CertificateWatcher, readTlsIdentity } from '../../src/node/certificates.ts'
import { certificateProblems } from '../../src/node/config/certificate-problems.ts'
import { NodeError } from '../../src/node/error.ts'
import type { TlsIdentity } from '../../src/rpc/tls.ts'
import { TestCertificates } from '../support/certificates.ts'

describe('the certificates of a node', () => {
  let authority: TestCertificates
  let tls: { cert: string; key: string }

  const write = async (days: number): Promise<void> => {
    const { cert, key } = await authority.server(days)
    tls = { cert: authority.file('n1.crt', cert), key: authority.file('n1.key', key) }
  }
  /** Starts a watcher, and records its log lines and reloads. */
  const watch = (t: { after(done: () => void): void }) => {
    const lines: string[] = []
    const renewed: TlsIdentity[] = []
    const record = (fields: object, text: string): void => {
      lines.push(
        'until' in fields
          ? `${text}; until ${fields.until}`
          : 'reason' in fields
            ? `${text}: ${fields.reason}`
            : text,
      )
    }
    const log: Log = { debug: record, info: record, warn: record, error: record }
    const current = { identity: readTlsIdentity(tls) }
    const certificates = new CertificateWatcher({
      tls,
      current,
      log,
      onReload: (identity) => renewed.push(identity),
    })
    t.after(() => certificates.close())
    return { certificates, current, lines, renewed }
  }

  before(async () => {
    authority = await TestCertificates.create()
  })
  after(() => authority.remove())

  it('warn if they have expired or expire soon', async (t) => {
    await write(-0.01)
    assert.match(watch(t).lines.join(), /^certificate has expired.*; until \d{4}-/)
    await write(29)
    assert.match(watch(t).lines.join(), /^certificate expires soon; until \d{4}-/)
    await write(31)
    assert.deepEqual(watch(t).lines, [])
  })

  it('are reloaded once when the files change', async (t) => {
    await write(100)
    const { certificates, current, renewed } = watch(t)
    certificates.reload()
    assert.deepEqual(renewed, [])
    await write(100)
    certificates.reload()
    certificates.reload()
    assert.deepEqual(renewed, [readTlsIdentity(tls)])
    assert.equal(current.identity, renewed[0])
  })

  it('stay in use while the files are invalid, which is logged once', async (t) => {
    await write(100)
    const { certificates, lines, renewed } = watch(t)
    writeFileSync(tls.key, 'torn')
    certificates.reload()
    certificates.reload()
    assert.equal(lines.length, 1)
    assert.match(
      lines[0] as string,
      /^cannot reload certificates; keeping the old ones: tls\.key: .* contains no PEM private key/,
    )
    await write(100)
    certificates.reload()
    assert.equal(renewed.length, 1)
  })

  it('stay in use if clients would reject the new ones', async (t) => {
    const issuer = await authority.authority.issueNodeAuthority('node CA', 100)
    const chained = await issueNodeCertificate(issuer, 'n1', [], 100)
    const use = ({ cert, key }: CertificateWithKey): void => {
      tls = { cert: authority.file('n1.crt', cert), key: authority.file('n1.key', key) }
    }
    use(chained)
    const { certificates, renewed } = watch(t)
    const refusalOf = (files: CertificateWithKey): string => {
      use(files)
      certificates.reload()
      return [...certificates.findings('n1', () => 0)].map(({ text }) => text).join()
    }
    const cert = chained.cert.replace(issuer.cert, '')
    assert.match(refusalOf({ ...chained, cert }), /keeps its old .* lacks its intermediate/)
    assert.match(refusalOf(await authority.server(-0.01)), /keeps its old .* has expired/)
    assert.deepEqual(renewed, [])
    assert.equal(refusalOf(await authority.server(100)), '')
    assert.equal(renewed.length, 1)
  })

  it('have the problems of their whole chain', async () => {
    const root = await Authority.create('root', 1000)
    const problemsOf = async (days: number, ca: string, keepsIssuer = true) => {
      const issuer = await root.issueNodeAuthority('node CA', days)
      const { cert } = await issueNodeCertificate(issuer, 'n1', [], 100)
      const facts = { cert: keepsIssuer ? cert : cert.replace(issuer.cert, ''), ca, hosts: [] }
      return certificateProblems(facts, Date.now())
        .map(({ message, fix }) => `${message}; ${fix}`)
        .join()
    }
    const ca = root.issued.cert
    assert.equal(await problemsOf(100, ca), '')
    assert.match(await problemsOf(-0.01, ca), /^certificate has expired.*replace that CA/)
    assert.match(await problemsOf(100, ca, false), /does not lead to a known CA/)
    const namesake = await Authority.create('root', 1000)
    assert.match(await problemsOf(100, namesake.issued.cert), /does not lead to a known CA/)
    assert.match(await problemsOf(100, ca + authority.ca), /^certificate of a CA expires soon/)
  })

  it('are reloaded periodically', async (t) => {
    await write(100)
    t.mock.timers.enable({ apis: ['setInterval'] })
    const { renewed } = watch(t)
    await write(100)
    t.mock.timers.tick(10_000)
    assert.equal(renewed.length, 1)
  })

  it('cause a clear error if the files are missing', () => {
    assert.throws(
      () => readTlsIdentity({ cert: '/none.crt', key: tls.key }),
      (error) => {
        assert.ok(error instanceof NodeError)
        assert.match(error.message, /^tls\.cert: file \/none\.crt not found; fix the path/)
        return true
      },
    )
  })
})
