/** The messages with which a node redeems a ticket. See docs/internals/membership.md#invites. */

import type { Bytes } from '../base/bytes.ts'
import {
  added,
  bool,
  bytes,
  count,
  type Infer,
  list,
  optional,
  pair,
  struct,
  text,
  union,
  type WithOptional,
} from '../base/schema.ts'
import { refusalSchema as refusal } from '../core/membership/invites.ts'
import { program } from '../core/membership/program.ts'
import { memberName, peerUrls, roster } from '../core/membership/roster.ts'

const MAX_NAMES = 32

const publicKey = bytes(32)
const signature = bytes(64)
const pem = text(256 * 1024)
export const MAX_SETTING_LENGTH = 4096
const settings = list(pair(text(256), text(MAX_SETTING_LENGTH)), 128)

/** Sent by the member. It must keep this form in all releases. */
export const memberHello = struct({
  clusterVersion: count,
  /** Made with the member's key, which it does not reveal. */
  proof: signature,
  /** The joiner's IP address as the member sees it. */
  observedHost: text(64),
})

const application = struct({
  clusterId: text(16),
  incarnation: text(32),
  names: list(memberName, MAX_NAMES),
  acceptsOtherName: bool,
  peerUrls,
  /** Whether the operator gave the joiner a TLS certificate. */
  hasCertificate: bool,
  /** Only a node of runtime actors sends these. The name is absent if it accepts any. Since 0.6. */
  program: added(program),
  clusterName: added(text(256)),
})
export type Application = WithOptional<Infer<typeof application>, 'program' | 'clusterName'>

export const joinRequest = struct({
  application,
  ticketKey: publicKey,
  ticketProof: signature,
  key: publicKey,
  keyProof: signature,
})

/** An application whose sender holds the private halves of both keys. */
export interface ProvedApplication extends Application {
  readonly ticketKey: Bytes
  /** The node's public key in hex. */
  readonly key: string
  /** The sender's IP address. */
  readonly source: string
}

const welcome = struct({
  /** What the data directory records of the cluster. */
  cluster: struct({ name: text(256), members: list(text(256), 64), settings, roster }),
  /** The config keys that all nodes share, including the secret. The values are JSON. */
  config: settings,
  /** Whether the member's client port and HTTP port accept other machines. */
  exposed: struct({ client: bool, http: bool }),
  tls: optional(struct({ ca: optional(pem), issuer: optional(struct({ cert: pem, key: pem })) })),
  /** The size of the member's data, as an estimate of what there is to copy. */
  dataBytes: count,
  warnings: list(text(1024), 8),
})
export type Welcome = Infer<typeof welcome>

export const joinReply = union('type', {
  welcome: struct({ welcome }),
  refusal,
})
export type JoinReply = Infer<typeof joinReply>
