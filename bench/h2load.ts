/** Runs h2load, which repeatedly sends one pre-encoded gRPC request. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { runFile } from './processes.ts'

export interface Load {
  readonly endpoint: string
  /** Use TLS. */
  readonly secure: boolean
  /** `KV/Put`, without the package. */
  readonly method: string
  readonly frame: Buffer
  readonly connections: number
  /** Concurrent requests per connection. */
  readonly streams: number
  readonly requests: number
}

export interface LoadResult {
  readonly perSecond: number
  readonly meanMs: number
  readonly p99Ms: number
  /** Complete responses with HTTP status 200, including gRPC errors. */
  readonly succeeded: number
  /** Bytes of response bodies. */
  readonly dataBytes: number
  readonly seconds: number
}

const MILLISECONDS: Readonly<Record<string, number>> = { us: 0.001, ms: 1, s: 1000 }

export async function runLoad(load: Load): Promise<LoadResult> {
  const directory = mkdtempSync(join(tmpdir(), 'plasma-bench-'))
  const body = join(directory, 'request')
  const log = join(directory, 'requests')
  writeFileSync(body, load.frame)
  const args = [
    ...['-n', load.requests, '-c', load.connections, '-m', load.streams, '-t', 1].map(String),
    ...['--log-file', log, '-d', body],
    // Offer only h2, as gRPC clients do. Otherwise the server may select HTTP/1.1.
    ...['--npn-list', 'h2'],
    ...['-H', 'content-type: application/grpc', '-H', 'te: trailers'],
    `${load.secure ? 'https' : 'http'}://${load.endpoint}/etcdserverpb.${load.method}`,
  ]
  try {
    const { stdout } = await runFile('h2load', args)
    return { ...parse(stdout), p99Ms: p99Of(readFileSync(log, 'latin1')) }
  } finally {
    rmSync(directory, { recursive: true })
  }
}

/** Each log line ends with the request's latency in microseconds. */
function p99Of(log: string): number {
  const took = Float64Array.from(log.trimEnd().split('\n'), (line) =>
    Number(line.slice(line.lastIndexOf('\t') + 1)),
  ).sort()
  return (took[Math.floor(0.99 * (took.length - 1))] ?? 0) / 1000
}

function parse(output: string): Omit<LoadResult, 'p99Ms'> {
  const find = (pattern: RegExp): RegExpExecArray => {
    const found = pattern.exec(output)
    if (found === null)
      throw new Error(`the output of h2load does not match ${pattern}:\n${output}`)
    return found
  }
  const [, seconds, secondsUnit, perSecond] = find(/finished in ([\d.]+)(us|ms|s), ([\d.]+) req\/s/)
  const [, succeeded] = find(/(\d+) succeeded/)
  const [, data] = find(/\((\d+)\) data/)
  // Columns: min, max, mean, deviation.
  const [, mean, unit] = find(/time for request:\s+\S+\s+\S+\s+([\d.]+)(us|ms|s)/)
  return {
    perSecond: Number(perSecond),
    meanMs: Number(mean) * (MILLISECONDS[unit as string] as number),
    succeeded: Number(succeeded),
    dataBytes: Number(data),
    seconds: (Number(seconds) * (MILLISECONDS[secondsUnit as string] as number)) / 1000,
  }
}
