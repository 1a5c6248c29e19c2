/** Sends the fuzzer's requests through the JSON gateway, valid or with their text corrupted. */

import assert from 'node:assert/strict'
import { type DescMethod, fromJson, toBinary } from '@bufbuild/protobuf'
import { Code } from '../../src/rpc/grpc/status.ts'
import { JSON_PATHS, linesOf, openJson } from '../support/json-client.ts'
import { type Tree, toJson } from './messages.ts'
import type { Reply, Target } from './target.ts'

export type Corruption = (valid: string) => string | Buffer

const withMember = (value: string) => (valid: string) =>
  `{"unknown":${value}${valid === '{}' ? '' : ','}${valid.slice(1)}`

/** The gateway must reject each of these. */
export const CORRUPTIONS: Readonly<Record<string, Corruption>> = {
  truncated: (valid) => valid.slice(0, -1),
  'an array': (valid) => `[${valid}]`,
  'mismatched brackets': withMember('[}'),
  'a bad escape': withMember('"\\x"'),
  'invalid UTF-8': (valid) => Buffer.from(withMember('"\xff"')(valid), 'latin1'),
  'deep arrays': withMember(`${'['.repeat(1e5)}${']'.repeat(1e5)}`),
  'many values': withMember(`[${'{},'.repeat(2e5)}0]`),
  'too large': withMember(`"${'a'.repeat(5 * 1024 * 1024)}"`),
}

export const jsonPathOf = ({ parent, name }: DescMethod): string | undefined =>
  JSON_PATHS.find(({ rpc }) => rpc === `${parent.typeName}/${name}`)?.path

/** Like `Target.call`: a stream is closed after its first message, and then counts as OK. */
export function callOverJson(
  target: Target,
  method: DescMethod,
  trees: readonly Tree[],
  corrupt: Corruption = (valid) => valid,
): Promise<Reply> {
  // Without a leader, Observe correctly sends nothing.
  const mayBeSilent = method.name === 'Observe'
  const headers = {
    ...(target.access === 'iam' && { authorization: target.secret }),
    ...(mayBeSilent && { 'grpc-timeout': '50m' }),
  }
  const exchange = openJson(target.endpoint, jsonPathOf(method) ?? '', { headers })
  const texts = trees.map((tree) => JSON.stringify(toJson(method.input, tree)))
  exchange.input.end(corrupt(texts.join('')))
  const read = async (): Promise<Reply> => {
    const response = await exchange.response
    const body = JSON.parse((await linesOf(response).next()).value)
    if (response.status === 200) {
      const json = method.methodKind === 'unary' ? body : body.result
      const message = toBinary(method.output, fromJson(method.output, json))
      return { code: Code.OK, text: '', message }
    }
    const { code, message } = typeof body.error === 'object' ? body.error : body
    const isSilent = mayBeSilent && code === Code.DEADLINE_EXCEEDED
    return { code: isSilent ? Code.OK : code, text: message, message: undefined }
  }
  return target.wait(read()).finally(exchange.close)
}

export async function checkRejected(
  target: Target,
  method: DescMethod,
  valid: Tree,
  corrupt: Corruption,
): Promise<undefined> {
  const { code, text } = await callOverJson(target, method, [valid], corrupt)
  const isRejected = code === Code.INVALID_ARGUMENT || code === Code.RESOURCE_EXHAUSTED
  assert.ok(isRejected, `status ${code}: ${text}`)
  return undefined
}
