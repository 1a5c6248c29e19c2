/** The client for actors, Chainfire and IAM. */

import { deepCopy } from '../base/deep-copy.ts'
import type { Calls, DurableActor } from '../durable/actors/definition.ts'
import { Actors } from '../durable/client/actors.ts'
import { Deployments } from '../durable/client/deployments.ts'
import type { ActorClientOptions, ActorOptions } from '../durable/client/types.ts'
import type { WorkflowRun } from '../durable/client/workflow-run.ts'
import type { Workflow } from '../durable/workflows/types.ts'
import { type BackupChunk, type BackupOptions, downloadBackup } from './backup.ts'
import { Cluster } from './chainfire/cluster.ts'
import { Kv } from './chainfire/kv.ts'
import { Lease } from './chainfire/lease.ts'
import { type WatchBatch, type WatchOptions, watch } from './chainfire/watch.ts'
import type { ClientEnvironment } from './channel.ts'
import { type ClientTls, Endpoints, type TokenSource } from './endpoints.ts'
import { Iam } from './iam/client.ts'
import { Tokens } from './iam/tokens.ts'
import { Certificates } from './membership/certificates.ts'
import { Invites } from './membership/invites.ts'
import { Members } from './membership/members.ts'
import type { UserCredentials } from './password-login.ts'
import type { Text } from './values.ts'

/** The options of `connect`, which say how to reach the cluster and how to authenticate. */
export interface ConnectOptions {
  /**
   * `host:port`, optionally prefixed with `http://` or `https://`. Requests fail over between them.
   */
  readonly endpoints: readonly string[]
  /** Enables TLS for endpoints without a scheme. */
  readonly tls?: ClientTls | undefined
  /** An access token, an API key or the bootstrap credential. Pass a function to renew tokens. */
  readonly token?: TokenSource | undefined
  /** Logs in with a password instead of using `token`, and again when the login expires. */
  readonly user?: UserCredentials | undefined
  /** The timeout per request, including retries. Default: 10 000. */
  readonly timeoutMs?: number
  /**
   * Called with the problems of `actors` that throw no exception: a broadcast that was refused, or
   * the reason why the client must reconnect.
   */
  readonly onWarning?: ActorClientOptions['onWarning']
}

/**
 * A client for a cluster's durable actors, Chainfire, IAM and administration. Create it with
 * `connect`, and `close` it when you are done.
 */
export class PlasmaClient {
  readonly actors: Actors
  readonly deployments: Deployments
  readonly kv: Kv
  readonly lease: Lease
  readonly cluster: Cluster
  readonly members: Members
  readonly invites: Invites
  readonly certificates: Certificates
  readonly iam: Iam
  readonly tokens: Tokens
  readonly #endpoints: Endpoints

  /**
   * Use `connect` instead. The simulator passes an `environment` with its own channels and clock.
   * @internal
   */
  constructor(
    { endpoints, tls, token, user, timeoutMs = 10_000, onWarning }: ConnectOptions,
    environment?: ClientEnvironment,
  ) {
    this.#endpoints = new Endpoints({ endpoints, tls, token, user, timeoutMs }, environment)
    this.actors = new Actors(this.#endpoints, { timeoutMs, onWarning })
    this.deployments = new Deployments(this.#endpoints)
    this.kv = new Kv(this.#endpoints)
    this.lease = new Lease(this.#endpoints)
    this.cluster = new Cluster(this.#endpoints)
    this.members = new Members(this.#endpoints)
    this.invites = new Invites(this.#endpoints)
    this.certificates = new Certificates(this.#endpoints)
    this.iam = new Iam(this.#endpoints)
    this.tokens = new Tokens(this.#endpoints)
  }

  /** Returns an actor's handlers as methods that you can call. Short for `actors.actor`. */
  actor<A extends DurableActor>(of: A | string, key: string, options?: ActorOptions): Calls<A> {
    return this.actors.actor(of, key, options)
  }

  /**
   * Returns a handle on the workflow run with this key, without starting the run. Short for
   * `actors.workflow`.
   */
  workflow<W extends Workflow>(
    of: W | string,
    key: string,
    options?: ActorOptions,
  ): WorkflowRun<W> {
    return this.actors.workflow(of, key, options)
  }

  /** Watches a key or range until `signal` aborts or the caller stops iterating. */
  watch(key: Text, options: WatchOptions = {}): AsyncGenerator<WatchBatch, void, void> {
    return watch(this.#endpoints, deepCopy(key), deepCopy(options))
  }

  /**
   * Streams a backup file of the whole cluster. Throws `CallFailed`. It does not verify the file,
   * which may be incomplete if the cluster is damaged.
   */
  backup(options: BackupOptions = {}): AsyncGenerator<BackupChunk, void, void> {
    return downloadBackup(this.#endpoints, options)
  }

  /** Closes all connections, which also ends all watches. */
  close(): void {
    this.#endpoints.close()
  }
}

/**
 * Creates a client for a cluster. The client connects on its first request, so an unreachable
 * cluster causes no error here.
 */
export const connect = (options: ConnectOptions): PlasmaClient => new PlasmaClient(options)
