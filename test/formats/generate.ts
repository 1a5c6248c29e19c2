/** Produces the dump from the code, and checks that no format is missing from it. */

import { globSync, readFileSync } from 'node:fs'
import { Session } from 'node:inspector/promises'
import { registerHooks } from 'node:module'
import type { Tree } from './describe.ts'
import { positional } from './schema-spy.ts'

/** The formats in one file of the dump, by name. */
export type DumpFile = Readonly<Record<string, Tree>>

export interface Generated {
  /** By file name, without the extension. */
  readonly dump: Readonly<Record<string, DumpFile>>
  /** The schemas and the encoders' calls that no entry reaches. */
  readonly missing: readonly string[]
}

const SRC = new URL('../../src/', import.meta.url)
const SPY = new URL('schema-spy.ts', import.meta.url).href

/** The calls by which code lays out bytes by hand, hashes them, or writes a file. */
const ENCODER_CALL =
  /(?<!function )\b(sealRecord|sealInPlace|nodeKey|ByteWriter|put(Big)?Uint\d+|putInverted|putVarint(64)?|(set|write)(Big)?U?[iI]nt\d+(BE|LE)?|createHmac|createHash|Math\.imul|scrypt|deriveKey|writeAtomically|(write|append)FileSync)\(|\.key\('|\bhash\('sha/g

/** The primitives themselves, standard protocols, and programs that start or call nodes. */
const OUTSIDE = /^(base|rpc|(durable\/)?(cli|client)|local)\//

/** Calls that need no sample, by a part of their line. */
const EXEMPT = [
  // Protobuf, whose field numbers are in `proto`.
  'putVarint(target, offset + 1,',
  'putVarint64(target, offset + 1,',
  // A page's content security policy.
  "hash('sha256', importMap",
  // S3's checksum of a part.
  "createHash('md5')",
  // A backup's bytes, while the node that has written them reads them back.
  "const written = createHash('sha256')",
  "const stored = createHash('sha256')",
  // gRPC's framing.
  'frame.writeUInt8(0)',
  'frame.writeUInt32BE(message.length, 1)',
  // Files that are for the operator, or last for one run.
  'writeAtomically(tempFile,',
  'writeAtomically(this.#ownFile,',
  'JSON.stringify(ready)',
  'JSON.stringify(copy)',
  'writeAtomically(file, Buffer.from(sealed)',
  // The name of the cluster, as plain text.
  'writeAtomically(file, cluster.name)',
  // The IDs of revoked certificates, one on each line.
  'writeAtomically(file, `${[...revoked]',
  // Between a node and its own actor processes.
  'writeUInt16BE(MAGIC,',
  'writeUInt16BE(isBatch',
  'writeUInt32BE(body.length,',
  'oom_score_adj',
  // The key of a cache in memory.
  "createHmac('sha256', this.#secret)",
  // Hashes and random numbers that stay in memory.
  'Math.imul(++this.#nodesCreated,',
  'Math.imul(config.seed ^',
  'Math.imul(hash ^ SEPARATOR,',
  'Math.imul(mixed ^ name.charCodeAt(i),',
  'Math.imul(hash ^ name.charCodeAt(i),',
]

/** Call it once, before anything from `src` is imported. */
export async function generate(): Promise<Generated> {
  const coverage = new Session()
  coverage.connect()
  await coverage.post('Profiler.enable')
  await coverage.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true })
  registerHooks({
    resolve(specifier, context, next) {
      const conditions = [...context.conditions, 'plasma-source']
      const resolved = next(specifier, { ...context, conditions })
      const isSpied = resolved.url === `${SRC}base/schema.ts` && context.parentURL !== SPY
      return isSpied ? { ...resolved, url: SPY } : resolved
    },
  })
  const sources = globSync('**/*.ts', { cwd: SRC })
    .filter((path) => !OUTSIDE.test(path))
    .map((path) => ({ path, url: `${SRC}${path}`, text: readFileSync(new URL(path, SRC), 'utf8') }))
  for (const { url, text } of sources) {
    if (/\/schema\.ts'|declareActor\(/.test(text)) await import(url)
  }
  const { described } = await import('./describe.ts')
  const { SECTIONS } = await import('./samples/index.ts')
  const dump: Record<string, DumpFile> = {}
  for (const [name, section] of Object.entries(SECTIONS)) {
    dump[name] = await section.entries()
  }

  const { result: scripts } = await coverage.post('Profiler.takePreciseCoverage')
  coverage.disconnect()
  const missing = [...positional]
    .filter(([schema]) => !described.has(schema))
    .map(([, place]) => `the schema ${place}`)
  for (const { path, url, text } of sources) {
    const ranges = scripts.find((each) => each.url === url)?.functions.flatMap((f) => f.ranges)
    for (const { index } of text.matchAll(ENCODER_CALL)) {
      // Ranges are listed from the outside in.
      const range = ranges?.findLast((r) => r.startOffset <= index && index < r.endOffset)
      const number = text.slice(0, index).split('\n').length
      const line = text.split('\n')[number - 1]?.trim() ?? ''
      if (range?.count || EXEMPT.some((part) => line.includes(part))) continue
      missing.push(`the call at src/${path}:${number}: ${line}`)
    }
  }
  return { dump, missing }
}
