/** Generates a test CA and certificates in a temporary directory. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Authority, type CertificateWithKey } from '../../src/cli/init/certificates.ts'

const LOCAL = ['localhost', '127.0.0.1']

export class TestCertificates {
  readonly directory = mkdtempSync(join(tmpdir(), 'plasma-certificates-'))
  readonly authority: Authority

  private constructor(authority: Authority) {
    this.authority = authority
  }

  static async create(): Promise<TestCertificates> {
    return new TestCertificates(await Authority.create('an authority of the tests', 1))
  }

  get ca(): string {
    return this.authority.issued.cert
  }

  /** Issues a server certificate for localhost. */
  server(days = 1): Promise<CertificateWithKey> {
    return this.authority.issue({ name: 'server', hosts: LOCAL, days })
  }

  client(uri?: string): Promise<CertificateWithKey> {
    const extensions = uri === undefined ? {} : { uri }
    return this.authority.issue({ name: 'client', hosts: [], days: 1, ...extensions })
  }

  /** Writes a file and returns its path. */
  file(name: string, text: string): string {
    const path = join(this.directory, name)
    writeFileSync(path, text)
    return path
  }

  remove(): void {
    rmSync(this.directory, { recursive: true, force: true })
  }
}
