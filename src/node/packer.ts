/**
 * How a real node makes its clients' writes into bytes: long values are compressed on other threads, which is a third of
 * what they cost the thread that took them.
 */

import { carried, type Packer } from '../wire/command-bundle.ts'
import { type CompressiblePuts, compressiblePuts, withValues } from '../wire/compressed-puts.ts'
import { isWorthTrying } from '../wire/compression.ts'
import { LONG_COMMAND } from '../wire/long-command.ts'
import { ZstdPool } from './zstd-pool.ts'

/** Beside fewer, the way there and back costs what is gained. */
const ASIDE_BYTES = 96 * 1024

const pool = new ZstdPool()

export const packAside: Packer = (commands, done) => {
  const some = compressiblePuts(commands)
  if (some === undefined || !isForPool(some)) {
    done(carried(commands))
    return
  }
  const values = some.puts.map(({ value }) => value)
  pool.compress(values, (frame) => done((frame && withValues(some, frame)) ?? carried(commands)))
}

const isForPool = ({ puts, valueBytes }: CompressiblePuts): boolean =>
  valueBytes >= ASIDE_BYTES &&
  valueBytes <= LONG_COMMAND &&
  puts.every(({ value }) => isWorthTrying(value))
