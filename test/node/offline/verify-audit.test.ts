/** Offline verification of audit chains reports each tampered record. */

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, beforeEach, describe, it } from 'node:test'
import { RevisionRows } from '../../../src/actors/chainfire/rows.ts'
import { SYSTEM } from '../../../src/actors/chainfire/system/names.ts'
import {
  ADMIN_START_KEY,
  type AdminAuditInfo,
  adminKey,
  HEAD_KEY,
  metadataRows,
  startRecord,
} from '../../../src/actors/chainfire/system/records.ts'
import {
  auditStateOp,
  checkpointOp,
  countersignatureOp,
  linkKey,
  linkOp,
} from '../../../src/actors/iam/audit/rows.ts'
import {
  type Countersignature,
  checkpointCodec,
  encodeAuditRecord,
  nodeChainKey,
} from '../../../src/actors/iam/audit/schemas.ts'
import { type Bytes, copyBytes } from '../../../src/base/bytes.ts'
import { createSigner, sha256 } from '../../../src/base/crypto.ts'
import {
  type ChainHead,
  type Checkpoint,
  genesisOf,
  headOf,
  nextLink,
  signCheckpoint,
} from '../../../src/core/access/hash-chain.ts'
import type { VersionWrite } from '../../../src/core/chainfire/kv/types.ts'
import { RECORD_DEFAULTS } from '../../../src/core/iam/audit/record.ts'
import {
  type DataDirectory,
  openDataDirectory,
  releaseDataDirectory,
} from '../../../src/node/disk/data-directory.ts'
import { type DiskAuditResult, verifyAudits } from '../../../src/services/iam/verify-audit.ts'
import { GroupKeys } from '../../../src/storage/keyspace.ts'
import { openLevelStore } from '../../../src/storage/level/level-store.ts'
import type { StoreOp } from '../../../src/storage/store.ts'

const LENGTH = 20
const asRows = (versions: readonly VersionWrite[]): StoreOp[] =>
  new RevisionRows(new GroupKeys(SYSTEM)).append(versions)
const NOTE: AdminAuditInfo = {
  atMs: 1,
  actor: 'user/ada',
  action: 'iam:role:create',
  target: '',
  source: '',
  reason: '',
}

const OTHER_PAIR = {
  key: new Uint8Array([1]),
  value: new Uint8Array([2]),
  createRevision: 8,
  modRevision: 8,
  version: 1,
  lease: 0n,
}

function linksFrom(start: ChainHead, length: number, reason = ''): Bytes[] {
  const links: Bytes[] = []
  let head = start
  for (let atMs = 1; atMs <= length; atMs++) {
    const record = { ...RECORD_DEFAULTS, atMs, untilMs: atMs, kind: 'authz', reason } as const
    const body = encodeAuditRecord({ ...record, action: 'kv:key:read', outcome: 'denied' })
    links.push(nextLink(head, body, sha256))
    head = headOf(links.at(-1) as Bytes)
  }
  return links
}

describe('audit chains in the data directories of stopped nodes', () => {
  let root: string
  let first: DataDirectory
  let second: DataDirectory
  let links: Bytes[]
  before(() => {
    root = mkdtempSync(join(tmpdir(), 'plasma-audit-'))
  })
  after(() => rmSync(root, { recursive: true }))

  const openDirectory = (node: string): DataDirectory =>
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
  /** Stores a checkpoint in `directory` as the system group would. */
  const storeCheckpoint = (
    directory: DataDirectory,
    checkpoint: Checkpoint,
    main = 7,
  ): Promise<void> => {
    const key = new TextEncoder().encode(nodeChainKey(checkpoint.chain))
    const value = checkpointCodec.encode(checkpoint)
    const kv = { key, value, createRevision: 7, modRevision: main, version: 1, lease: 0n }
    return change(directory, asRows([{ row: 'put', revisionId: { main, sub: 0 }, kv }]))
  }
  const findingsIn = async (...directories: DataDirectory[]): Promise<string[]> => {
    const [result] = await verifyAudits(directories.map(({ path }) => path))
    return result?.findings.map(({ fault, seq, to }) => `${fault} ${seq}-${to}`) ?? []
  }

  beforeEach(async () => {
    first = openDirectory('n1')
    second = openDirectory('n2')
    releaseDataDirectory(first.path)
    links = linksFrom(genesisOf(chainOf(first), sha256), LENGTH)
    const last = links.at(-1) as Bytes
    await change(first, [
      ...links.map((link, i) => linkOp(i + 1, link)),
      auditStateOp({ chain: chainOf(first), ...headOf(last), bytes: 1 }),
      checkpointOp(sign(first, links[14] as Bytes)),
    ])
    await change(second, [])
  })

  it('untouched chains verify', async () => {
    assert.deepEqual(await findingsIn(first), [])
  })

  it('reports an edited record, even if its checksums were recomputed', async () => {
    const value = linkOp(5, links[4] as Bytes) as { readonly value: Bytes }
    const corrupted = copyBytes(value.value)
    corrupted[60]! ^= 1
    await change(first, [{ type: 'put', key: linkKey(5), value: corrupted }])
    assert.deepEqual(await findingsIn(first), ['edited 5-5'])
    const [, , , , forged] = [
      ...links.slice(0, 4),
      nextLink(headOf(links[3]!), new Uint8Array(9), sha256),
    ]
    await change(first, [linkOp(5, forged as Bytes)])
    assert.deepEqual(await findingsIn(first), ['edited 5-5'])
  })

  it('reports a row that was planted under a number which no record can have', async () => {
    const prefix = linkKey(0).subarray(0, -8)
    const keys = [
      linkKey(0),
      linkKey(Number.MAX_SAFE_INTEGER),
      Uint8Array.of(...prefix, ...new Uint8Array(8).fill(0xff)),
      Uint8Array.of(...prefix, 1),
    ]
    for (const key of keys) {
      await change(first, [{ type: 'put', key, value: links[0] as Bytes }])
      const findings = await findingsIn(first)
      await change(first, [{ type: 'delete', key }])
      assert.deepEqual(findings, ['forged 0-0'], String(key))
    }
  })

  it('reports deleted and swapped records', async () => {
    await change(first, [{ type: 'delete', key: linkKey(8) }])
    assert.deepEqual(await findingsIn(first), ['missing 8-8'])
    await change(first, [linkOp(8, links[9] as Bytes), linkOp(10, links[7] as Bytes)])
    assert.deepEqual(await findingsIn(first), ['misplaced 8-8', 'misplaced 10-10'])
  })

  it("reports a truncated tail, from local state or another node's checkpoint", async () => {
    const truncated = [17, 18, 19, 20].map(
      (seq): StoreOp => ({ type: 'delete', key: linkKey(seq) }),
    )
    await change(first, truncated)
    assert.deepEqual(await findingsIn(first), ['missing 17-20'])
    // With the node's own head rewritten too, only the other nodes have evidence.
    const end = headOf(links[15] as Bytes)
    await change(first, [auditStateOp({ chain: chainOf(first), ...end, bytes: 1 })])
    assert.deepEqual(await findingsIn(first), [])
    await storeCheckpoint(second, sign(first, links[18] as Bytes))
    assert.deepEqual(await findingsIn(first, second), ['missing 17-19'])
  })

  it('reports a damaged row of the system group, and still verifies the rest', async () => {
    const [row] = asRows([{ row: 'put', revisionId: { main: 8, sub: 0 }, kv: OTHER_PAIR }])
    assert.ok(row?.type === 'put')
    await change(first, [
      { ...row, value: row.value.map((byte) => byte ^ 1) },
      { type: 'delete', key: linkKey(8) },
    ])
    const [decisions, changes] = await verifyAudits([first.path])
    await change(first, [{ type: 'delete', key: row.key }])
    assert.equal(decisions?.findings[0]?.fault, 'missing')
    assert.match(changes?.findings[0]?.says ?? '', /has 1 damaged row$/)
  })

  it('reports a chain that was rewritten from some record on', async () => {
    const rewritten = linksFrom(headOf(links[11] as Bytes), LENGTH - 12, 'never happened')
    const last = rewritten.at(-1) as Bytes
    await change(first, [
      ...rewritten.map((link, i) => linkOp(13 + i, link)),
      auditStateOp({ chain: chainOf(first), ...headOf(last), bytes: 1 }),
    ])
    assert.deepEqual(await findingsIn(first), ['rewritten 1-15'])
    // Only this node's signature is valid for its chain.
    await change(first, [checkpointOp({ ...sign(second, last), chain: chainOf(first) })])
    assert.deepEqual(await findingsIn(first), ['forged 20-20'])
  })

  describe('the administrative chain', () => {
    const changed: Bytes[] = []
    const rows = new Map<string, Bytes>()
    before(() => {
      for (let number = 1; number <= 6; number++) {
        const written = metadataRows(rows.get(HEAD_KEY), [], { ...NOTE, target: `role/${number}` })
        for (const { key, value = new Uint8Array() } of written) rows.set(key, value)
        changed.push(rows.get(adminKey(number)) as Bytes)
      }
    })
    let revision = 100
    /** Writes rows as the local member of the system group would. */
    const put = (directory: DataDirectory, entries: ReadonlyMap<string, Bytes | undefined>) => {
      const writes = [...entries].map(([text, value]): VersionWrite => {
        const main = ++revision
        const key = new TextEncoder().encode(text)
        if (value === undefined) return { row: 'tombstone', revisionId: { main, sub: 0 }, key }
        const kv = { key, value, createRevision: 7, modRevision: main, version: 1, lease: 0n }
        return { row: 'put', revisionId: { main, sub: 0 }, kv }
      })
      return change(directory, asRows(writes))
    }
    const checkpointBy = ({ keySeed }: DataDirectory, number: number): Countersignature => {
      const head = headOf(changed[number - 1] as Bytes)
      const unsigned = { kind: 'reached', chain: 'admin', ...head, atMs: 9 } as const
      const signer = createSigner(Buffer.from(keySeed, 'hex'))
      return { checkpoint: signCheckpoint(unsigned, signer), revision }
    }
    const countersign = (directory: DataDirectory, number: number): Promise<void> =>
      change(directory, [countersignatureOp(checkpointBy(directory, number))])
    const adminFindings = async (...directories: DataDirectory[]): Promise<string[]> => {
      const results = await verifyAudits(directories.map(({ path }) => path))
      const { findings } = results.find(({ chain }) => chain === 'changes') as DiskAuditResult
      return findings.map(({ fault, seq, to }) => `${fault} ${seq}-${to}`)
    }
    /** The rows of the chain truncated to `length`, with a matching head. */
    const truncateTo = async (length: number): Promise<ReadonlyMap<string, Bytes | undefined>> => {
      const truncated = new Map<string, Bytes | undefined>()
      for (let number = 1; number <= length; number++) {
        const written = metadataRows(truncated.get(HEAD_KEY), [], {
          ...NOTE,
          target: `role/${number}`,
        })
        for (const { key, value } of written) truncated.set(key, value)
      }
      for (let number = length + 1; number <= 6; number++)
        truncated.set(adminKey(number), undefined)
      return truncated
    }
    beforeEach(async () => {
      await put(first, rows)
      await put(second, rows)
      await countersign(first, 5)
      await countersign(second, 6)
    })

    it('verifies if untouched, even on a lagging node', async () => {
      assert.deepEqual(await adminFindings(first, second), [])
      await put(second, new Map([['later', new Uint8Array()]]))
      await countersign(second, 6)
      assert.deepEqual(await adminFindings(first, second), [])
    })

    it('reports edited, deleted and swapped records', async () => {
      await put(first, new Map([[adminKey(2), changed[2]]]))
      assert.deepEqual(await adminFindings(first), ['misplaced 2-2'])
      await put(first, new Map([[adminKey(2), undefined]]))
      assert.deepEqual(await adminFindings(first), ['missing 2-2'])
      const forged = nextLink(headOf(changed[0] as Bytes), new Uint8Array(9), sha256)
      await put(first, new Map([[adminKey(2), forged]]))
      assert.deepEqual(await adminFindings(first), ['edited 2-2'])
    })

    it('reports an invalid head, and verifies the rest without it', async () => {
      await put(first, new Map([[HEAD_KEY, Uint8Array.of(120)]]))
      assert.deepEqual(await adminFindings(first), ['forged 0-0'])
      await put(first, new Map([[adminKey(5), undefined]]))
      assert.deepEqual(await adminFindings(first), ['forged 0-0', 'missing 5-5'])
    })

    it("reports a truncated tail from the nodes' signatures, even if the head was rewritten", async () => {
      await put(first, await truncateTo(4))
      assert.deepEqual(await adminFindings(first), ['missing 5-5'])
      assert.deepEqual(await adminFindings(first, second), ['missing 5-6'])
    })

    it('verifies a trimmed chain from its stored start', async () => {
      const startAt = (number: number) => startRecord.encode(headOf(changed[number - 1] as Bytes))
      const deleted = [1, 2, 3].map((number) => [adminKey(number), undefined] as const)
      await put(first, new Map(deleted))
      assert.deepEqual(await adminFindings(first), ['missing 1-3'])
      await put(first, new Map([[ADMIN_START_KEY, startAt(3)]]))
      await countersign(second, 2)
      assert.deepEqual(await adminFindings(first, second), [])
      await put(first, new Map([[adminKey(4), undefined]]))
      assert.deepEqual(await adminFindings(first), ['missing 4-4'])
      await put(first, new Map([[ADMIN_START_KEY, startAt(6)]]))
      assert.deepEqual(await adminFindings(first), ['forged 0-0', 'missing 1-4'])
      await put(first, new Map([[ADMIN_START_KEY, undefined]]))
    })

    it('reports a completely rewritten chain', async () => {
      const rewritten = new Map<string, Bytes>()
      for (let number = 1; number <= 6; number++) {
        const written = metadataRows(rewritten.get(HEAD_KEY), [], { ...NOTE, actor: 'nobody' })
        for (const { key, value = new Uint8Array() } of written) rewritten.set(key, value)
      }
      await put(first, rewritten)
      assert.deepEqual(await adminFindings(first), ['rewritten 1-5'])
      // An attacker with the disk can sign as this node, but not as another.
      await change(first, [countersignatureOp(checkpointBy(second, 1))])
      assert.deepEqual(await adminFindings(first), ['forged 0-0'])
    })
  })

  it('rejects a path that is not a data directory', async () => {
    await assert.rejects(verifyAudits([join(root, 'nothing')]), /is not a data directory/)
  })
})
