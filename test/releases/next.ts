/**
 * Builds a stand-in for the next release: these sources with a patch. From the next cluster version on, a
 * follower sends its peer ID in a new field, the leader proposes it as a new command, and every member stores
 * it in a new row. A starting member logs that row.
 */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { cpSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { edit } from '../../sim/mutants/mutant.ts'
import { VERSIONS } from '../../src/base/versions.ts'
import { PACKAGE_ROOT, versionOfPackage } from '../../src/node/config/own-files.ts'
import type { Libraries } from './services.ts'

export const NEXT = { release: `${versionOfPackage()}-next`, version: VERSIONS.max + 1 }

const before = (file: string, find: string, text: string) => edit(file, find, `${text}\n${find}`)
const GROUP = 'actors/chainfire/group'

const PATCH = [
  edit('../package.json', `"version": "${versionOfPackage()}"`, `"version": "${NEXT.release}"`),
  edit(
    'base/versions.ts',
    `{ min: ${VERSIONS.min}, max: ${VERSIONS.max} }`,
    `{ min: ${VERSIONS.max}, max: ${NEXT.version} }`,
  ),

  // The field
  before(
    `${GROUP}/protocol.ts`,
    'export const groupActor',
    "import { added } from '../../../base/schema.ts'",
  ),
  edit(
    `${GROUP}/protocol.ts`,
    'raftEnvelope({ incarnation })',
    'raftEnvelope({ incarnation, visitor: added(count) })',
  ),
  before(
    `${GROUP}/replica.ts`,
    'export class Replica',
    "import { hasClusterVersion } from '../../options.ts'",
  ),
  before(`${GROUP}/replica.ts`, 'readonly connectivity =', 'readonly #isUpgraded: () => boolean'),
  before(
    `${GROUP}/replica.ts`,
    'this.directory = directory',
    `this.#isUpgraded = () => hasClusterVersion(nodeDeps, ${NEXT.version})`,
  ),
  edit(
    `${GROUP}/replica.ts`,
    "return { kind: 'raft',",
    "return { kind: 'raft', visitor: this.#isUpgraded() ? this.self : undefined,",
  ),

  // The command
  before(
    'core/chainfire/kv/types.ts',
    '})\n\n/** Deterministic command errors',
    'visit: struct({ visitor: count }),',
  ),
  edit(
    `${GROUP}/membership.ts`,
    'raft: ({ message, incarnation }, from) => this.#onRaftMessage(message, from.node, incarnation),',
    `raft: ({ message, incarnation, visitor }, from) => {
       this.#onRaftMessage(message, from.node, incarnation)
       const { raftPeer, context } = this.#replica
       if (visitor !== undefined && raftPeer.isLeader && context.random(10) === 0) {
         this.#replica.propose({ op: 'visit', visitor })
       }
     },`,
  ),

  // The row
  before(
    `${GROUP}/applier.ts`,
    'export class Applier',
    `import { nodeKey } from '../../../storage/keyspace.ts'
     import { sealRecord } from '../../../storage/record.ts'
     export function visitOp(group: string, visitor: number) {
       const key = nodeKey('visit/' + group)
       return { type: 'put', key, value: sealRecord(key, Uint8Array.of(visitor)) } as const
     }`,
  ),
  before(
    `${GROUP}/applier.ts`,
    'if (this.#io.budget.exhausted) yield',
    `if (command.op === 'visit') {
       this.#replica.context.writeLazily([visitOp(this.#replica.group, command.visitor)])
       continue
     }`,
  ),
  before(
    `${GROUP}/applier.ts`,
    'this.#components = components',
    "if (replica.context.read(visitOp(replica.group, 0).key)) replica.context.log.info({}, 'found a visit')",
  ),
  before(
    '../test/formats/samples/disk.ts',
    "disk.output('files of a data directory'",
    `import { visitOp } from '../../../src/${GROUP}/applier.ts'
     disk.output('visit', () => visitOp(group, 1))`,
  ),
]

const SOURCES = [
  'apps',
  'bench',
  'bin',
  'sim',
  'src',
  'test',
  'build.ts',
  'main.ts',
  'package.json',
  'tsconfig.json',
]

/** Builds in an empty directory. Throws unless `npm run formats` accepts the patch. */
export async function buildNext(
  directory: string,
): Promise<{ program: string; libraries: Libraries }> {
  const at = (path: string): string => join(directory, path)
  for (const path of SOURCES) cpSync(join(PACKAGE_ROOT, path), at(path), { recursive: true })
  symlinkSync(join(PACKAGE_ROOT, 'node_modules'), at('node_modules'))
  for (const { file, find, put } of PATCH) {
    const parts = readFileSync(at(file), 'utf8').split(find)
    assert.equal(parts.length, 2, `${file} must contain this once: ${find}`)
    writeFileSync(at(file), parts.join(put))
  }
  execFileSync(process.execPath, [at('test/formats/update.ts')])
  await (await import(at('build.ts'))).buildProgram(directory)
  // The launcher would prefer the sources.
  rmSync(at('main.ts'))
  return {
    program: at('bin/plasma.js'),
    libraries: [
      await import(at('src/client/index.ts')),
      await import(at('src/client/flaredb/index.ts')),
    ],
  }
}
