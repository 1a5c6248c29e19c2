/** Audit chains on the disks of stopped nodes: whatever was done to one is named, record by record. */

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, beforeEach, describe, it } from 'node:test'
import { RevisionRows } from '../../src/actors/chainfire/rows/revision-rows.ts'
import { SYSTEM } from '../../src/actors/chainfire/system/group.ts'
import {
  auditStateOp,
  changesWordOp,
  checkpointOp,
  linkKey,
  linkOp,
} from '../../src/actors/iam/audit/rows.ts'
import {
  bodyFor,
  type ChangesWord,
  checkpointShape,
  nodeChainKey,
} from '../../src/actors/iam/audit/schemas.ts'
import { type AdminNote, accompanying, adminKey, HEAD_KEY } from '../../src/actors/iam/rows.ts'
import type { Bytes } from '../../src/base/bytes.ts'
import { sha256, createSigner } from '../../src/base/crypto.ts'
import type { VersionWrite } from '../../src/core/chainfire/kv/applied.ts'
import { beginningOf, type Head, headOf, nextLink } from '../../src/core/iam/audit/chain.ts'
import { type Checkpoint, signCheckpoint } from '../../src/core/iam/audit/checkpoint.ts'
import { PLAIN_RECORD } from '../../src/core/iam/audit/record.ts'
import { type DiskVerdict, verifyAudits } from '../../src/node/audit-disks.ts'
import {
  type DataDirectory,
  openDataDirectory,
  releaseDataDirectory,
} from '../../src/node/data-directory.ts'
import { GroupKeys } from '../../src/storage/keyspace.ts'
import { openLevelStore } from '../../src/storage/level/level-store.ts'
import type { StoreOp } from '../../src/storage/store.ts'

const LENGTH = 20
const asRows = (versions: readonly VersionWrite[]): StoreOp[] =>
  new RevisionRows(new GroupKeys(SYSTEM)).append(versions)
const NOTE: AdminNote = {
  atMs: 1,
  actor: 'user/ada',
  action: 'iam:role:create',
  target: '',
  source: '',
  reason: '',
}

function linksFrom(begin: Head, length: number, reason = ''): Bytes[] {
  const links: Bytes[] = []
  let head = begin
  for (let atMs = 1; atMs <= length; atMs++) {
    const record = { ...PLAIN_RECORD, atMs, untilMs: atMs, kind: 'authz', reason } as const
    const body = bodyFor({ ...record, action: 'kv:key:read', outcome: 'denied' })
    links.push(nextLink(head, body, sha256))
    head = headOf(links.at(-1) as Bytes)
  }
  return links
}

describe('security 28: the audit on disks of stopped nodes', () => {
  let root: string
  let first: DataDirectory
  let second: DataDirectory
  let links: Bytes[]
  before(() => {
    root = mkdtempSync(join(tmpdir(), 'plasma-audit-'))
  })
  after(() => rmSync(root, { recursive: true }))

  const make = (node: string): DataDirectory =>
    openDataDirectory({
      path: join(root, node),
      clusterName: 'test',
      node,
    })
  const change = async ({ path }: DataDirectory, ops: readonly StoreOp[]): Promise<void> => {
    const store = await openLevelStore({ directory: join(path, 'store'), sync: false })
    await new Promise<void>((resolve, reject) =>
      store.commit(ops, (error) => (error ? reject(error) : resolve())),
    )
    await store.close()
  }
  const chainOf = ({ identity }: DataDirectory): string =>
    `${identity.node}/${identity.incarnation}`
  const sign = (directory: DataDirectory, link: Bytes): Checkpoint => {
    const unsigned = {
      kind: 'reached',
      chain: chainOf(directory),
      ...headOf(link),
      atMs: 9,
    } as const
    return signCheckpoint(unsigned, createSigner(Buffer.from(directory.keySeed, 'hex')))
  }
  /** As group `system` would keep it on the disk of `at`. */
  const keep = (at: DataDirectory, checkpoint: Checkpoint, main = 7): Promise<void> => {
    const key = new TextEncoder().encode(nodeChainKey(checkpoint.chain))
    const value = checkpointShape.encode(checkpoint)
    const kv = { key, value, createRevision: 7, modRevision: main, version: 1, lease: 0n }
    return change(at, asRows([{ row: 'put', at: { main, sub: 0 }, kv }]))
  }
  const found = async (...directories: DataDirectory[]): Promise<string[]> => {
    const [verdict] = await verifyAudits(directories.map(({ path }) => path))
    return verdict?.findings.map(({ fault, seq, to }) => `${fault} ${seq}-${to}`) ?? []
  }

  beforeEach(async () => {
    first = make('n1')
    second = make('n2')
    releaseDataDirectory(first.path)
    links = linksFrom(beginningOf(chainOf(first), sha256), LENGTH)
    const last = links.at(-1) as Bytes
    await change(first, [
      ...links.map((link, i) => linkOp(i + 1, link)),
      auditStateOp({ chain: chainOf(first), ...headOf(last), bytes: 1 }),
      checkpointOp(sign(first, links[14] as Bytes)),
    ])
    await change(second, [])
  })

  it('are whole as they were written', async () => {
    assert.deepEqual(await found(first), [])
  })

  it('an edited record is named, also if every checksum was mended', async () => {
    const value = linkOp(5, links[4] as Bytes) as { readonly value: Bytes }
    const rotten = value.value.slice()
    rotten[60]! ^= 1
    await change(first, [{ type: 'put', key: linkKey(5), value: rotten }])
    assert.deepEqual(await found(first), ['edited 5-5'])
    const [, , , , forged] = [
      ...links.slice(0, 4),
      nextLink(headOf(links[3]!), new Uint8Array(9), sha256),
    ]
    await change(first, [linkOp(5, forged as Bytes)])
    assert.deepEqual(await found(first), ['edited 5-5'])
  })

  it('dropped and swapped ones are named', async () => {
    await change(first, [{ type: 'delete', key: linkKey(8) }])
    assert.deepEqual(await found(first), ['missing 8-8'])
    await change(first, [linkOp(8, links[9] as Bytes), linkOp(10, links[7] as Bytes)])
    assert.deepEqual(await found(first), ['misplaced 8-8', 'misplaced 10-10'])
  })

  it('a tail that was cut off is named, by whatever still knows of it', async () => {
    const cut = [17, 18, 19, 20].map((seq): StoreOp => ({ type: 'delete', key: linkKey(seq) }))
    await change(first, cut)
    assert.deepEqual(await found(first), ['missing 17-20'])
    // The node's own note is mended too: then only the others know.
    const end = headOf(links[15] as Bytes)
    await change(first, [auditStateOp({ chain: chainOf(first), ...end, bytes: 1 })])
    assert.deepEqual(await found(first), [])
    await keep(second, sign(first, links[18] as Bytes))
    assert.deepEqual(await found(first, second), ['missing 17-19'])
  })

  it('a chain that was written anew from some record on differs from what was signed', async () => {
    const anew = linksFrom(headOf(links[11] as Bytes), LENGTH - 12, 'never happened')
    const last = anew.at(-1) as Bytes
    await change(first, [
      ...anew.map((link, i) => linkOp(13 + i, link)),
      auditStateOp({ chain: chainOf(first), ...headOf(last), bytes: 1 }),
    ])
    assert.deepEqual(await found(first), ['rewritten 1-15'])
    // Whoever signs has to be this node.
    await change(first, [checkpointOp({ ...sign(second, last), chain: chainOf(first) })])
    assert.deepEqual(await found(first), ['forged 20-20'])
  })

  describe('changes of the administration', () => {
    const changed: Bytes[] = []
    const rows = new Map<string, Bytes>()
    before(() => {
      for (let number = 1; number <= 6; number++) {
        const made = accompanying(rows.get(HEAD_KEY), [], { ...NOTE, target: `role/${number}` })
        for (const { key, value = new Uint8Array() } of made) rows.set(key, value)
        changed.push(rows.get(adminKey(number)) as Bytes)
      }
    })
    let revision = 100
    /** As the member of `system` on that disk would have written it. */
    const put = (at: DataDirectory, found: ReadonlyMap<string, Bytes | undefined>) => {
      const writes = [...found].map(([text, value]): VersionWrite => {
        const main = ++revision
        const key = new TextEncoder().encode(text)
        if (value === undefined) return { row: 'tombstone', at: { main, sub: 0 }, key }
        const kv = { key, value, createRevision: 7, modRevision: main, version: 1, lease: 0n }
        return { row: 'put', at: { main, sub: 0 }, kv }
      })
      return change(at, asRows(writes))
    }
    const wordBy = ({ keySeed }: DataDirectory, number: number): ChangesWord => {
      const head = headOf(changed[number - 1] as Bytes)
      const unsigned = { kind: 'reached', chain: 'admin', ...head, atMs: 9 } as const
      const signer = createSigner(Buffer.from(keySeed, 'hex'))
      return { checkpoint: signCheckpoint(unsigned, signer), revision }
    }
    const signedBy = (at: DataDirectory, number: number): Promise<void> =>
      change(at, [changesWordOp(wordBy(at, number))])
    const wrong = async (...directories: DataDirectory[]): Promise<string[]> => {
      const verdicts = await verifyAudits(directories.map(({ path }) => path))
      const { findings } = verdicts.find(({ chain }) => chain === 'changes') as DiskVerdict
      return findings.map(({ fault, seq, to }) => `${fault} ${seq}-${to}`)
    }
    /** The first `length` of them, and a head that says so. */
    const cutTo = async (length: number): Promise<ReadonlyMap<string, Bytes | undefined>> => {
      const cut = new Map<string, Bytes | undefined>()
      for (let number = 1; number <= length; number++) {
        const made = accompanying(cut.get(HEAD_KEY), [], { ...NOTE, target: `role/${number}` })
        for (const { key, value } of made) cut.set(key, value)
      }
      for (let number = length + 1; number <= 6; number++) cut.set(adminKey(number), undefined)
      return cut
    }
    beforeEach(async () => {
      await put(first, rows)
      await put(second, rows)
      await signedBy(first, 5)
      await signedBy(second, 6)
    })

    it('are whole as they were written, also on a disk that is behind', async () => {
      assert.deepEqual(await wrong(first, second), [])
      await put(second, new Map([['later', new Uint8Array()]]))
      await signedBy(second, 6)
      assert.deepEqual(await wrong(first, second), [])
    })

    it('edited, dropped and swapped ones are named', async () => {
      await put(first, new Map([[adminKey(2), changed[2]]]))
      assert.deepEqual(await wrong(first), ['misplaced 2-2'])
      await put(first, new Map([[adminKey(2), undefined]]))
      assert.deepEqual(await wrong(first), ['missing 2-2'])
      const forged = nextLink(headOf(changed[0] as Bytes), new Uint8Array(9), sha256)
      await put(first, new Map([[adminKey(2), forged]]))
      assert.deepEqual(await wrong(first), ['edited 2-2'])
    })

    it('a head that is none is named, and the rest judged without it', async () => {
      await put(first, new Map([[HEAD_KEY, Uint8Array.of(120)]]))
      assert.deepEqual(await wrong(first), ['forged 0-0'])
      await put(first, new Map([[adminKey(5), undefined]]))
      assert.deepEqual(await wrong(first), ['forged 0-0', 'missing 5-5'])
    })

    it('an end that was cut off is named though the head was mended, by what the nodes signed', async () => {
      await put(first, await cutTo(4))
      assert.deepEqual(await wrong(first), ['missing 5-5'])
      assert.deepEqual(await wrong(first, second), ['missing 5-6'])
    })

    it('all of them written anew are not what was signed', async () => {
      const anew = new Map<string, Bytes>()
      for (let number = 1; number <= 6; number++) {
        const made = accompanying(anew.get(HEAD_KEY), [], { ...NOTE, actor: 'nobody' })
        for (const { key, value = new Uint8Array() } of made) anew.set(key, value)
      }
      await put(first, anew)
      assert.deepEqual(await wrong(first), ['rewritten 1-5'])
      // Whoever has the whole disk can sign what he wrote; not as another node.
      await change(first, [changesWordOp(wordBy(second, 1))])
      assert.deepEqual(await wrong(first), ['forged 0-0'])
    })
  })

  it('a directory that is none is refused', async () => {
    await assert.rejects(verifyAudits([join(root, 'nothing')]), /is no data directory of a node/)
  })
})
