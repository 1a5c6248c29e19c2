/** Converts single messages between protobuf and JSON, with the options of etcd's gateway. */

import { isUtf8 } from 'node:buffer'
import {
  type DescMessage,
  fromBinary,
  fromJson,
  type JsonValue,
  toBinary,
  toJsonString,
} from '@bufbuild/protobuf'
import type { Bytes } from '../../base/bytes.ts'
import { PREFIX_BYTES } from '../grpc/framing.ts'
import { Code, Status } from '../grpc/status.ts'

const READ = { ignoreUnknownFields: true }
const WRITE = { useProtoFieldName: true }

/** Returns a length-prefixed message, or INVALID_ARGUMENT. */
export function requestFrame(type: DescMessage, json: Buffer): Bytes | Status {
  if (!isUtf8(json)) return new Status(Code.INVALID_ARGUMENT, 'the request is not valid UTF-8')
  let message: Bytes
  try {
    message = toBinary(type, fromJson(type, parse(json.toString()), READ))
  } catch (error) {
    return new Status(Code.INVALID_ARGUMENT, error instanceof Error ? error.message : String(error))
  }
  const frame = Buffer.allocUnsafe(PREFIX_BYTES + message.length)
  frame[0] = 0
  frame.writeUInt32BE(message.length, 1)
  frame.set(message, PREFIX_BYTES)
  return frame
}

/** Fields with default values are omitted. */
export const messageText = (type: DescMessage, bytes: Bytes): string =>
  toJsonString(type, fromBinary(type, bytes), WRITE)

/** Clients send lease IDs as numbers, which a double would round. */
function parse(text: string): JsonValue {
  return /[\s:,[-]\d{16}/.test(text) ? JSON.parse(text, keepDigits) : JSON.parse(text)
}

function keepDigits(_name: string, value: unknown, context?: { source?: string }): unknown {
  return Number.isInteger(value) && !Number.isSafeInteger(value) ? context?.source : value
}
