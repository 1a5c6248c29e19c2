/** The object store and the clients of `guides.test.ts`. */

import assert from 'node:assert/strict'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { ARCHIVE_ROOT } from '../../release-archive.ts'
import { until } from '../support/cluster.ts'
import type { LabHost } from '../support/lab.ts'
import type { Machine } from '../support/machine.ts'
import { accessKeyIn, certifyMinio, startMinio } from '../support/minio.ts'

const WAIT_MS = 60_000

/** A real S3-compatible server, whose certificate is from a private CA. */
export class Bucket {
  readonly endpoint: string
  readonly #directory: string
  readonly #ca: string

  private constructor(endpoint: string, directory: string, ca: string) {
    this.endpoint = endpoint
    this.#directory = directory
    this.#ca = ca
  }

  static async start(host: LabHost, directory: string): Promise<Bucket> {
    const ca = await certifyMinio(directory, host.address)
    await startMinio(directory, `${host.address}:9000`, host)
    return new Bucket(`https://${host.address}:9000`, directory, ca)
  }

  /** The keys of a config that reach the server, with the files of `writeAccess` beside it. */
  get sets(): string[] {
    const files = ['secretAccessKeyFile=./s3-secret', 'caFile=./s3-ca.crt']
    return [`endpoint=${this.endpoint}`, 'accessKeyId=plasma', ...files].map(
      (set) => `backup.s3.${set}`,
    )
  }

  writeAccess(directory: string): void {
    mkdirSync(directory, { recursive: true })
    accessKeyIn(directory)
    writeFileSync(join(directory, 's3-ca.crt'), this.#ca)
  }

  /** Waits for a new backup, and returns the node that has taken it. */
  async nextBackup(): Promise<{ node: string }> {
    const list = () => readdirSync(join(this.#directory, 'backups/prod'))
    const before = list()
    const added = () => list().find((name) => !before.includes(name))
    await until(
      WAIT_MS,
      () => `no backup after ${before}`,
      () => added() !== undefined,
    )
    return { node: added()?.split('_')[2] ?? '' }
  }
}

/**
 * It calls each node in turn with a client that stays open, and now and then with a new one,
 * because certificates matter only when a connection opens. It prints `ok` or the error for each
 * call.
 */
const PROGRAM = `import { existsSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '/opt/${ARCHIVE_ROOT}/dist/src/client/index.js'
const [stopFile, ...files] = process.argv.slice(2)
const [ca, cert, key] = files.map((file) => readFileSync(file, 'utf8'))
const { PLASMA_ENDPOINTS, PLASMA_TOKEN: token } = process.env
const open = (endpoint) => connect({ endpoints: [endpoint], tls: { ca, cert, key }, token, timeoutMs: 5000 })
const put = (client) => client.kv.put('load', 'x').then(() => 'ok', ({ message }) => message.replaceAll('\\n', ' '))
const clients = PLASMA_ENDPOINTS.split(',').map((endpoint) => [endpoint, open(endpoint)])
while (!existsSync(stopFile)) {
  const results = await Promise.all(clients.map(async ([endpoint, kept]) => {
    const fresh = open(endpoint)
    return [await put(kept), await put(fresh).finally(() => fresh.close())]
  }))
  console.log(JSON.stringify(results.flat()))
  await sleep(200)
}
console.log('[]')
process.exit()`

/** A client that writes all the time, on a machine whose shell has the endpoints and a token. */
export class Load {
  static #count = 0
  readonly #machine: Machine
  readonly #name = `load-${++Load.#count}`

  private constructor(machine: Machine) {
    this.#machine = machine
  }

  /** `stem` is the path of the client's certificate and key, without their endings. */
  static async start(machine: Machine, stem: string): Promise<Load> {
    const load = new Load(machine)
    const name = load.#name
    writeFileSync(machine.path('/root/load.mjs'), PROGRAM)
    const files = `${dirname(stem)}/ca.crt ${stem}.crt ${stem}.key`
    await machine.run(
      `: >${name}; /opt/${ARCHIVE_ROOT}/node/bin/node load.mjs ${name}.stop ${files} >>${name} &`,
    )
    await load.#untilRound(() => true)
    assert.deepEqual(load.#failures(), [])
    return load
  }

  /** Returns the errors of all its calls. */
  async stop(): Promise<string[]> {
    await this.#machine.run(`touch ${this.#name}.stop`)
    await this.#untilRound((results) => results.length === 0)
    return this.#failures()
  }

  /** Waits until every node refuses it, on old and on new connections, and stops it. */
  async isLockedOut(): Promise<void> {
    await this.#untilRound((results) => !results.includes('ok'))
    await this.stop()
  }

  #rounds(): string[][] {
    const lines = readFileSync(this.#machine.path(`/root/${this.#name}`), 'utf8').split('\n')
    return lines.slice(0, -1).map((line) => JSON.parse(line))
  }

  #failures(): string[] {
    return this.#rounds()
      .flat()
      .filter((result) => result !== 'ok')
  }

  #untilRound(matches: (results: readonly string[]) => boolean): Promise<void> {
    const last = () => `the last round was ${this.#rounds().at(-1)}`
    return until(WAIT_MS, last, () => this.#rounds().some(matches))
  }
}
