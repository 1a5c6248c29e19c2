/** Revokes the TLS certificates of clients and nodes. */

import {
  MembershipDefinition,
  type RevokedCertificate,
} from '../../../generated/proto/plasma/v1/membership.ts'
import type { Endpoints } from '../endpoints.ts'

export type { RevokedCertificate }

const { fullName, methods } = MembershipDefinition

/** Revokes certificates, and lists the revoked ones. Use it as `client.certificates`. */
export class Certificates {
  readonly #endpoints: Endpoints

  constructor(endpoints: Endpoints) {
    this.#endpoints = endpoints
  }

  /**
   * Makes all nodes refuse the certificate with this ID, which `plasma cert show` prints. They also
   * close its open connections within seconds. A revocation cannot be undone. `holder` is a note
   * for the list, such as `user/ada`. Throws `CallFailed`.
   */
  async revoke(id: string, holder = ''): Promise<RevokedCertificate> {
    const method = methods.revokeCertificate
    const options = { repeatable: true }
    return (await this.#endpoints.write(fullName, method, { id, holder }, options)).response
  }

  /** Returns the revoked certificates, oldest first. Throws `CallFailed`. */
  async listRevoked(): Promise<readonly RevokedCertificate[]> {
    return (await this.#endpoints.read(fullName, methods.listRevokedCertificates, {})).certificates
  }
}
