/**
 * Protobuf's own JSON for the messages of every service in `proto`: what the generated code, which knows the wire format
 * alone, leaves out. Numbers of 64 bits are texts in it.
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
import { WrongField } from '../api/iam/formats/shapes.ts'
import type { Bytes } from '../base/bytes.ts'
import { DESCRIPTORS } from './proto/descriptors.ts'

const file = DESCRIPTORS.map(({ base64 }) =>
  fromBinary(FileDescriptorProtoSchema, Buffer.from(base64, 'base64')),
)
const REGISTRY = createFileRegistry(create(FileDescriptorSetSchema, { file }))

/** An object of JSON. */
export type Fields = { readonly [name: string]: unknown }

interface MethodName {
  readonly service: string
  readonly name: string
}

/** The bytes of a request. Throws `WrongField` for what it has no place for. */
export function requestOfJson(method: MethodName, json: Fields): Bytes {
  const { input } = describe(method)
  try {
    return toBinary(input, fromJson(input, json as JsonObject))
  } catch (error) {
    throw wrongField(error)
  }
}

/** What has no value is there all the same, but for messages in messages. */
export function jsonOfResponse(method: MethodName, bytes: Bytes): Fields {
  const { output } = describe(method)
  return toJson(output, fromBinary(output, bytes), { alwaysEmitImplicit: true }) as Fields
}

function describe({ service, name }: MethodName): DescMethod {
  const found = REGISTRY.getService(service)?.methods.find((method) => method.name === name)
  if (found === undefined) throw new Error(`no .proto file has ${service}/${name}`)
  return found
}

const SAID = /^cannot decode \w+ (?:\w+\.)*?([A-Z][\w.]*) from JSON: (?:key "(.*)" )?(.*)$/s

/** The field by its message: `Org.title`. */
function wrongField(error: unknown): unknown {
  const [, place, key, text] = (error instanceof Error && SAID.exec(error.message)) || []
  if (place === undefined || text === undefined) return error
  return new WrongField(key === undefined ? place : `${place}.${key}`, text)
}
