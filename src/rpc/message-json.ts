/**
 * Converts messages to and from the canonical protobuf JSON mapping, which the generated code does
 * not implement. 64-bit integers are JSON strings.
 */

import {
  create,
  createFileRegistry,
  type DescMethod,
  fromBinary,
  fromJson,
  type JsonObject,
  toBinary,
  toJson,
} from '@bufbuild/protobuf'
import { FileDescriptorProtoSchema, FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt'
import type { Bytes } from '../base/bytes.ts'
import { DESCRIPTORS } from './proto/descriptors.ts'

const file = DESCRIPTORS.map(({ base64 }) =>
  fromBinary(FileDescriptorProtoSchema, Buffer.from(base64, 'base64')),
)
const REGISTRY = createFileRegistry(create(FileDescriptorSetSchema, { file }))

export type JsonFields = { readonly [name: string]: unknown }

/** Throws the protobuf library's error for an unknown field or a value of the wrong type. */
export function requestFromJson(rpc: string, json: JsonFields): Bytes {
  const { input } = describeMethod(rpc)
  return toBinary(input, fromJson(input, json as JsonObject))
}

/**
 * Decodes a response. Fields with default values are included, except for absent nested messages.
 */
export function responseToJson(rpc: string, bytes: Bytes): JsonFields {
  const { output } = describeMethod(rpc)
  return toJson(output, fromBinary(output, bytes), { alwaysEmitImplicit: true }) as JsonFields
}

/** `rpc` has the form `service/method`. */
export function describeMethod(rpc: string): DescMethod {
  const [service = '', name] = rpc.split('/')
  const found = REGISTRY.getService(service)?.methods.find((method) => method.name === name)
  if (found === undefined) throw new Error(`no .proto file defines ${rpc}`)
  return found
}
