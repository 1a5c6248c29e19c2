/** Corruption in LevelDB's write-ahead log is detected before LevelDB would drop the records. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { after, before, beforeEach, describe, it } from 'node:test'
import { openLevelStore } from '../../src/storage/level/level-store.ts'
import { findLogDamage, maskedCrc32c } from '../../src/storage/level/log-check.ts'

const BATCHES = 60
/** Records of many lengths, some over several blocks of 32 KiB. */
const values = Array.from({ length: BATCHES }, (_, i) => randomBytes(100 + i * i * 25))

describe('the LevelDB log check', () => {
  let directory: string
  let file: string
  let intact: Buffer

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), 'plasma-log-'))
    const store = await openLevelStore({ directory, sync: true })
    for (const [i, value] of values.entries()) {
      await new Promise<void>((resolve, reject) =>
        store.commit([{ type: 'put', key: Uint8Array.of(i), value }], (error) =>
          error ? reject(error) : resolve(),
        ),
      )
    }
    await store.close()
    const [log] = readdirSync(directory).filter((name) => name.endsWith('.log'))
    file = join(directory, log as string)
    intact = readFileSync(file)
  })
  beforeEach(() => writeFileSync(file, intact))
  after(() => rmSync(directory, { recursive: true }))

  const damage = (batch: number): void => {
    const bytes = Buffer.from(intact)
    // A long value is fragmented, but its first bytes are contiguous.
    const offset = bytes.indexOf((values[batch] as Buffer).subarray(0, 40))
    assert.ok(offset > 0)
    bytes.writeUInt8(bytes.readUInt8(offset + 20) ^ 1, offset + 20)
    writeFileSync(file, bytes)
  }

  it('computes the masked CRC-32C', () => {
    // RFC 3720, appendix B.4: CRC-32C of 32 zero bytes is 0x8a9136aa; masked as LevelDB does.
    const expected = (((0x8a9136aa >>> 15) | (0x8a9136aa << 17)) + 0xa282ead8) >>> 0
    assert.equal(maskedCrc32c(new Uint8Array(32)), expected)
  })

  it('accepts an intact log', () => assert.equal(findLogDamage(directory), undefined))

  it('accepts a log that ends in an incomplete record', () => {
    for (let end = intact.length - 3000; end < intact.length; end += 97) {
      writeFileSync(file, intact.subarray(0, end))
      assert.equal(findLogDamage(directory), undefined, `truncated at ${end}`)
    }
  })

  it('reports lost acknowledged writes if a later batch is intact', () => {
    for (const batch of [0, 1, 30, BATCHES - 3, BATCHES - 2]) {
      damage(batch)
      const found = findLogDamage(directory)
      assert.ok(found?.acknowledged, `batch ${batch}`)
      assert.ok(file.endsWith(found.file))
    }
  })

  it('reports a changed length that points beyond the end of the log', () => {
    // The first record starts at byte 0. Its length is little-endian, in bytes 4 and 5.
    const bytes = Buffer.from(intact.subarray(0, 30_000))
    writeFileSync(file, bytes.fill(0x7f, 5, 6))
    assert.deepEqual(findLogDamage(directory), {
      file: basename(file),
      offset: 0,
      acknowledged: true,
    })
  })

  it('accepts an incomplete record whose data contains valid records', () => {
    const header = Buffer.from([0, 0, 0, 0, 0, 0x7f, 1])
    writeFileSync(file, Buffer.concat([header, intact.subarray(0, 30_000)]))
    assert.equal(findLogDamage(directory), undefined)
  })

  it('treats a corrupt last batch as a torn write', () => {
    damage(BATCHES - 1)
    assert.equal(findLogDamage(directory)?.acknowledged, false)
  })

  it('reports lost acknowledged writes if a newer log exists', () => {
    damage(BATCHES - 1)
    const newer = join(directory, '999999.log')
    writeFileSync(newer, '')
    assert.equal(findLogDamage(directory)?.acknowledged, true)
    rmSync(newer)
  })
})
