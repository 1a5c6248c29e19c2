/** Baseline for scans: reads the same rows directly from classic-level with `nextv`. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import type { Bytes } from '../../src/base/bytes.ts'
import { keyAt, keyOf, valueText } from '../load/loads.ts'
import { decimal } from '../load/template.ts'

export interface BareScan {
  readonly rows: number
  /** Rows per second with one iterator for the full scan. */
  readonly perSecond: number
  /** Rows per second with a new iterator per page, as a stateless server needs. */
  readonly pagedPerSecond: number
}

const FILL_ROWS = 1000
/** With the default high-water mark, `nextv` returns fewer rows than requested. */
const FULL_PAGES = { fillCache: false, highWaterMarkBytes: 4 * 1024 * 1024 } as const

/** `page` is the number of rows per `nextv` call. */
export async function measureBareScan(keys: number, page: number, rows: number): Promise<BareScan> {
  const directory = mkdtempSync(join(tmpdir(), 'plasma-bench-'))
  const database = new ClassicLevel<Bytes, Bytes>(directory, {
    keyEncoding: 'view',
    valueEncoding: 'view',
  })
  try {
    await database.open()
    await fill(database, keys)
    await scanAll(database, page)
    const startMs = performance.now()
    let read = 0
    while (read < rows) read += await scanAll(database, page)
    const middleMs = performance.now()
    let paged = 0
    for (let pages = 0; paged < rows; pages++) paged += await scanPage(database, pages, keys, page)
    const endMs = performance.now()
    return {
      rows: read,
      perSecond: (1000 * read) / (middleMs - startMs),
      pagedPerSecond: (1000 * paged) / (endMs - middleMs),
    }
  } finally {
    await database.close()
    rmSync(directory, { recursive: true, force: true })
  }
}

async function fill(database: ClassicLevel<Bytes, Bytes>, keys: number): Promise<void> {
  for (let from = 0; from < keys; from += FILL_ROWS) {
    const batch = database.batch()
    for (let i = from; i < Math.min(keys, from + FILL_ROWS); i++) {
      batch.put(Buffer.from(keyAt(i)), Buffer.from(valueText(decimal(0), decimal(0))))
    }
    await batch.write()
  }
}

/** Reads one page at a pseudo-random position and returns its row count. */
async function scanPage(
  database: ClassicLevel<Bytes, Bytes>,
  number: number,
  keys: number,
  page: number,
): Promise<number> {
  const gte = Buffer.from(keyAt(keyOf(number, keys - page)))
  const iterator = database.iterator({ ...FULL_PAGES, gte })
  const { length } = await iterator.nextv(page)
  await iterator.close()
  return length
}

/** Scans all rows and returns their count. */
async function scanAll(database: ClassicLevel<Bytes, Bytes>, page: number): Promise<number> {
  const iterator = database.iterator(FULL_PAGES)
  try {
    let rows = 0
    for (;;) {
      const found = await iterator.nextv(page)
      if (found.length === 0) return rows
      rows += found.length
    }
  } finally {
    await iterator.close()
  }
}
