/**
 * Binds sessions to principals. A session's ID is a timestamp, which anyone could guess in order to
 * read its stored replies, suppress its next calls, or evict it with a greater ID. Clients therefore
 * get the ID with a MAC over it and their principal.
 */

import { createHmac, timingSafeEqual } from 'node:crypto'
import type { Bytes } from '../../base/bytes.ts'
import { type Timestamp, timestamp } from '../../core/flaredb/region/types.ts'
import { SESSION_BYTES, SESSION_ID_BYTES } from '../../formats/actors.ts'
import { deriveKey, keyOfSecret } from '../../formats/iam/keys.ts'

export class SessionSigner {
  readonly #keys: readonly Bytes[]

  /** Signs with the first of the cluster secrets, and accepts all. */
  constructor(secrets: readonly string[]) {
    this.#keys = secrets.map((secret) => deriveKey(keyOfSecret(secret), 'actor sessions'))
  }

  sign(session: Timestamp, principal: string): Bytes {
    const id = Buffer.alloc(SESSION_ID_BYTES)
    id.writeBigUInt64BE(session)
    return Buffer.concat([id, macOf(this.#keys[0] as Bytes, id, principal)])
  }

  /** Returns undefined unless the session was signed for this principal. */
  verify(signed: Bytes, principal: string): Timestamp | undefined {
    if (signed.length !== SESSION_BYTES) return undefined
    const id = signed.subarray(0, SESSION_ID_BYTES)
    const mac = signed.subarray(SESSION_ID_BYTES)
    if (!this.#keys.some((key) => timingSafeEqual(mac, macOf(key, id, principal)))) return undefined
    return timestamp(new DataView(id.buffer, id.byteOffset).getBigUint64(0))
  }
}

const macOf = (key: Bytes, id: Bytes, principal: string): Bytes =>
  createHmac('sha256', key)
    .update(id)
    .update(principal)
    .digest()
    .subarray(0, SESSION_BYTES - SESSION_ID_BYTES)
