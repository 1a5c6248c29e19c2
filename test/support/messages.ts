import type { Message, MessageOf, Protocol } from '../../src/runtime/protocol.ts'

/** Recognizes a message where only its kind is known, as in a wrapper around any actor. */
export const isMessage = <P extends Protocol, K extends keyof P & string>(
  message: Message,
  protocol: P,
  kind: K,
): message is Message & MessageOf<P, K> => message.kind === kind && kind in protocol
