/**
 * The clients of the IAM suite. They set the cluster up with the bootstrap credential, and then
 * make random calls with random credentials. The workload uses only its host and the shipped
 * client, so it can also run against real processes.
 */

import { KVDefinition } from '../../../generated/proto/etcdserverpb/kv.ts'
import { AdminDefinition } from '../../../generated/proto/flaredb/v1/flaredb.ts'
import { CallFailed } from '../../../src/client/failure.ts'
import { type AuditRecord, auditRecords } from '../../../src/client/iam/client.ts'
import type { PolicyRecord } from '../../../src/core/iam/policy/records.ts'
import type { ClientHost } from '../../clients/host.ts'
import type { WorkloadSpec } from '../../engine/faults/schedule.ts'
import type { RandomStream } from '../../engine/world/random.ts'
import { nameOf } from '../checkers/policy-model.ts'
import { Connection, outcomeOf } from './connection.ts'
import { createKey, exchange, refresh } from './credential-operations.ts'
import { IamHistory, TOKEN_EXCHANGE } from './history.ts'
import { issuerAt } from './issuer.ts'
import { generateMix } from './mix.ts'
import { ACCOUNTS, AREAS, INITIAL_RECORDS, QUIET, ROOT, ROOT_BINDING } from './names.ts'
import { type Context, type Operation, oneIn, type TokenExchange } from './operation.ts'
import { change } from './policy-operations.ts'
import { RandomPolicy } from './random-policy.ts'
import { bytesOf } from './targets.ts'
import { NO_SECRET, type Secret, Wallet } from './wallet.ts'

export interface IamWorkloadOptions
  extends Pick<WorkloadSpec, 'clients' | 'thinkTimeUs' | 'inFlight' | 'tenants'> {
  readonly hasFlare: boolean
  /** The Unix time, in milliseconds, at which the host's time was 0. */
  readonly epochMs: number
  /** The IP addresses from which the host can call. */
  readonly addresses: readonly string[]
  /** Where the nodes can fetch the documents of `issuer.ts`. */
  readonly issuerUrl: string
  /** Without this, the workload has no delegated tokens. */
  readonly exchangeToken?: TokenExchange
  /** Returns false once the workload is over. */
  takeOperation(): boolean
  isIdle(): boolean
}

const IN_FLIGHT = 2
/** With the longer timeout, a client waits until its node gives up. */
const TIMEOUTS_MS = [2500, 2500, 2500, 9000]
const RETRY_US = 200_000
const QUIET_PAUSE_US = 1_200_000
const ADMINISTRATOR = 'admin'

export class IamWorkload {
  readonly history = new IamHistory()
  readonly #host: ClientHost
  readonly #options: IamWorkloadOptions
  readonly #shared = { wallet: new Wallet(), records: new Map<string, number>(), leases: [] }
  #counter = 0

  constructor(host: ClientHost, options: IamWorkloadOptions) {
    this.#host = host
    this.#options = options
  }

  /** The API key of the first administrator. The workload may have revoked it. */
  get rootKey(): string {
    return this.#shared.wallet.root.text
  }

  /** Sets the cluster up, and resolves when all random calls have ended. */
  async run(bootstrapCredential: string): Promise<void> {
    this.history.bootstrapCredential = bootstrapCredential
    await this.#setUp({ text: bootstrapCredential, principal: 'user/bootstrap' })
    const { clients, inFlight = IN_FLIGHT } = this.#options
    const pickOperation = generateMix(this.#host.random('mix', ''), this.#options)
    let isOver = false
    const runClient = async (client: string): Promise<void> => {
      const lanes = Array.from({ length: inFlight }, () =>
        this.#callRepeatedly(client, pickOperation, inFlight),
      )
      await Promise.all(lanes)
      isOver = true
    }
    const runQuietly = async (): Promise<void> => {
      while (!isOver && clients > 0) {
        await this.#perform('quiet', actQuietly)
        await this.#host.sleep('quiet', QUIET_PAUSE_US)
      }
    }
    await Promise.all([
      runQuietly(),
      ...Array.from({ length: clients }, (_, i) => runClient(`c${i + 1}`)),
    ])
  }

  /**
   * Presents every credential once more, to one of these endpoints, and reads all keys. Call it
   * when the faults have ended and every node has the latest policy.
   */
  async presentCredentials(endpoints: readonly string[]): Promise<void> {
    const { wallet } = this.#shared
    const everything = { key: bytesOf('\0'), rangeEnd: bytesOf('\0') }
    const operations: Operation[] = [
      ...wallet.all.map(
        (secret): Operation =>
          ({ connect }) =>
            connect(secret).tokens.whoAmI(),
      ),
      ...wallet.sessions.map(
        (session): Operation =>
          (context) =>
            refresh(context, session),
      ),
      ({ connect }) =>
        connect(wallet.root).call(KVDefinition, KVDefinition.methods.range, everything),
    ]
    await Promise.all(operations.map((operation) => this.#untilAnswered(operation, endpoints)))
  }

  /**
   * Reads the audit chains of these nodes and the `admin` chain, unless the policy has come to
   * forbid that.
   */
  async readAuditLogs(nodes: readonly string[], endpoints: readonly string[]): Promise<void> {
    for (const node of [...nodes, 'admin']) {
      await this.#untilAnswered(async ({ connect, wallet }) => {
        const readUs = this.#host.nowUs
        const damaged: bigint[] = []
        const query = { node, filter: {}, newestFirst: false }
        const records: AuditRecord[] = []
        const { iam } = connect(wallet.root)
        for await (const record of auditRecords(iam, query, (_, number) => damaged.push(number)))
          records.push(record)
        this.history.logs.push({ node, readUs, records, damaged })
      }, endpoints)
    }
  }

  /** Makes one call after another. It does not wait for a stream, which stays open for seconds. */
  async #callRepeatedly(
    client: string,
    pickOperation: (random: RandomStream) => Operation,
    lanes: number,
  ): Promise<void> {
    const { thinkTimeUs, isIdle, takeOperation } = this.#options
    const random = this.#host.random('operations', client)
    const started: Promise<unknown>[] = []
    for (;;) {
      await this.#host.sleep(client, random.below(2 * lanes * thinkTimeUs + 1))
      while (isIdle()) await this.#host.sleep(client, RETRY_US)
      if (!takeOperation()) break
      const streaming = Promise.withResolvers<void>()
      const operation = this.#perform(client, pickOperation(random), undefined, streaming.resolve)
      started.push(operation)
      await Promise.race([operation, streaming.promise])
    }
    await Promise.all(started)
  }

  async #setUp(bootstrap: Secret): Promise<void> {
    const { wallet, records } = this.#shared
    const create = (context: Context, all: readonly PolicyRecord[]) =>
      change(
        context,
        bootstrap,
        all.map((record) => ({ type: 'create', record })),
      )
    const keyFor = async (principal: string): Promise<Secret> =>
      this.#untilDone((context) => createKey(context, bootstrap, principal))
    await this.#untilDone(async (context) => {
      await outcomeOf(create(context, INITIAL_RECORDS))
      const { revision } = await context.connect(bootstrap).iam.record('org', 'red')
      for (const { of, record } of INITIAL_RECORDS) records.set(`${of}/${record.id}`, revision)
    })
    ;[wallet.root, wallet.quiet] = await Promise.all([keyFor(nameOf(ROOT)), keyFor(nameOf(QUIET))])
    const keys = await Promise.all(ACCOUNTS.map(nameOf).map(keyFor))
    for (const key of keys) wallet.add(key)
    await this.#untilDone(async (context) => {
      await outcomeOf(create(context, [ROOT_BINDING]))
      await context.connect(wallet.root).tokens.putIssuer(context.issuer)
      records.set('binding/root', 0)
    })
    wallet.add(bootstrap)
    // The nodes must agree on one signing key, although the first logins reach them at once.
    const logins = keys.map(
      (key): Operation =>
        (context) =>
          exchange(context, key),
    )
    const namespaces = (this.#options.hasFlare ? AREAS : []).map(
      ({ namespace: name }): Operation =>
        ({ connect }) =>
          connect(wallet.root).call(AdminDefinition, AdminDefinition.methods.createNamespace, {
            name,
          }),
    )
    for (const operation of [...logins, ...namespaces])
      this.#host.spawn(ADMINISTRATOR, () => this.#untilAnswered(operation))
  }

  async #untilDone<T>(operation: (context: Context) => Promise<T>): Promise<T> {
    for (;;) {
      const result = await this.#perform(ADMINISTRATOR, operation)
      if (!(result instanceof CallFailed)) return result
      await this.#host.sleep(ADMINISTRATOR, RETRY_US)
    }
  }

  /** Repeats the operation until it succeeds or is refused. */
  async #untilAnswered(operation: Operation, endpoints?: readonly string[]): Promise<void> {
    for (;;) {
      const result = await this.#perform(ADMINISTRATOR, operation, endpoints)
      if (!(result instanceof CallFailed) || result.outcome === 'refused') return
      await this.#host.sleep(ADMINISTRATOR, RETRY_US)
    }
  }

  async #perform<T>(
    client: string,
    operation: (context: Context) => Promise<T>,
    endpoints = this.#host.endpoints,
    onStream = (): void => {},
  ): Promise<T | CallFailed> {
    const { wallet } = this.#shared
    const random = this.#host.random('arguments', client)
    const nowMs = 1000 * Math.floor((this.#options.epochMs + this.#host.nowUs / 1000) / 1000)
    const secret = wallet.pick(random)
    const connections: Connection[] = []
    const connect = (presented = secret): Connection => {
      const connection = this.#connect(client, presented, endpoints, onStream)
      connections.push(connection)
      return connection
    }
    const result = await outcomeOf(
      operation({
        ...{ ...this.#shared, history: this.history, random, nowMs, secret, connect },
        policy: new RandomPolicy(random, nowMs),
        issuer: issuerAt(this.#options.issuerUrl),
        delegate: (actor, subject) => this.#delegate(client, actor, subject),
        unique: () => ++this.#counter,
      }),
    )
    for (const { endpoints, attempts } of connections) {
      endpoints.close()
      for (const { credential, failure } of attempts)
        if (failure?.code === 'UNAUTHENTICATED') wallet.retire(({ text }) => text === credential)
    }
    return result
  }

  /**
   * Only a successful exchange enters the history, because a failed one creates nothing that a
   * client could use.
   */
  async #delegate(client: string, actor: Secret, subject: Secret): Promise<Secret | undefined> {
    const invokeUs = this.#host.nowUs
    const request = { client, secret: actor.text, subjectToken: subject.text }
    const token = await this.#options.exchangeToken?.(request)
    if (token === undefined) return undefined
    const returnUs = this.#host.nowUs
    this.history.attempts.push({
      ...{
        client,
        address: '127.0.0.1',
        node: undefined,
        method: TOKEN_EXCHANGE,
        credential: actor.text,
      },
      ...{ isStream: false, invokeUs, returnUs, failure: undefined },
      sent: [{ atUs: invokeUs, body: { token: subject.text } }],
      received: [{ atUs: returnUs, body: { token } }],
    })
    return { text: token, principal: subject.principal }
  }

  /**
   * The client begins at a random endpoint, and presents its credential in any of the ways that the
   * library has.
   */
  #connect(
    client: string,
    { text, principal }: Secret,
    all: readonly string[],
    onStream: () => void,
  ): Connection {
    const random = this.#host.random('connection', client)
    const first = random.below(all.length)
    const endpoints = [...all.slice(first), ...all.slice(0, first)]
    const name = random.pick([principal, principal.slice(principal.indexOf('/') + 1)])
    const token = oneIn(random, 4) ? () => Promise.resolve(text) : text
    const logsIn = client !== ADMINISTRATOR && client !== 'quiet' && oneIn(random, 12)
    const credential = logsIn ? { user: { name, password: text } } : { token }
    const timeoutMs = random.pick(TIMEOUTS_MS)
    return new Connection(
      { endpoints, timeoutMs, ...(text !== '' && credential) },
      {
        ...{ host: this.#host, client, address: random.pick(this.#options.addresses) },
        onAttempt: (attempt) => {
          this.history.attempts.push(attempt)
          if (attempt.isStream) onStream()
        },
      },
    )
  }
}

/** Leaves one record in the audit log: of a token, of a denial or of a change. */
function actQuietly(context: Context): Promise<unknown> {
  const { random, connect, wallet } = context
  const record = { of: 'org', record: { id: 'calm', title: '' } } as const
  return random.pick<() => Promise<unknown>>([
    () =>
      connect(NO_SECRET).tokens.issue({
        proof: { $case: 'secret', value: wallet.quiet.text },
        scope: '',
      }),
    () => connect(wallet.quiet).iam.listChains(),
    () => change(context, wallet.quiet, [{ type: 'update', record, revision: 0 }]),
  ])()
}
