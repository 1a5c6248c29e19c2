/** Logs in with a user name and password through etcd's `Authenticate`, and renews the token. */

import { InterceptingCall, type Interceptor, status } from '@grpc/grpc-js'
import { AuthDefinition } from '../rpc/proto/etcdserverpb/auth.ts'
import { CallFailed } from './failure.ts'

/** A user of etcd's Auth service. With `access: iam`, a principal and its API key. */
export interface UserCredentials {
  readonly name: string
  readonly password: string
}

const AUTHENTICATE_PATH = `/${AuthDefinition.fullName}/${AuthDefinition.methods.authenticate.name}`
const NOT_ENABLED = 'etcdserver: authentication is not enabled'
const TOKEN_ERRORS: ReadonlySet<string> = new Set([
  'etcdserver: invalid auth token',
  'etcdserver: user name is empty',
  'etcdserver: revision of auth store is old',
])
/** Well below etcd's default lifetime of a token, because a stream is not retried with a new one. */
const RENEW_AFTER_MS = 60_000

/** Whether a request was rejected for its token, so that it may succeed after another login. */
export const isTokenError = (message: string): boolean => TOKEN_ERRORS.has(message)

export class PasswordLogin {
  readonly #authenticate: () => Promise<{ readonly token: string }>
  /** Resolves to an empty token while authentication is not enabled. */
  #token: Promise<string> | undefined
  #loginMs = 0

  constructor(authenticate: () => Promise<{ readonly token: string }>) {
    this.#authenticate = authenticate
  }

  /** Adds the token to every request and stream, and discards it when the server rejects it. */
  readonly interceptor: Interceptor = (options, next) => {
    if (options.method_definition.path === AUTHENTICATE_PATH)
      return new InterceptingCall(next(options))
    return new InterceptingCall(next(options), {
      start: (metadata, listener, start) => {
        const current = this.#currentToken()
        const send = (token: string): void => {
          if (token !== '') metadata.set('token', token)
          start(metadata, {
            onReceiveStatus: (result, forward) => {
              if (isTokenError(result.details)) this.#discard(current)
              forward(result)
            },
          })
        }
        current.then(send).catch((error: unknown) => {
          this.#discard(current)
          const code = error instanceof CallFailed ? error.code : status.UNAUTHENTICATED
          listener.onReceiveStatus({ code, details: (error as Error).message, metadata })
        })
      },
    })
  }

  #currentToken(): Promise<string> {
    if (this.#token !== undefined && performance.now() - this.#loginMs < RENEW_AFTER_MS)
      return this.#token
    this.#loginMs = performance.now()
    this.#token = this.#authenticate().then(
      ({ token }) => token,
      (error: unknown) => {
        if (error instanceof CallFailed && error.message === NOT_ENABLED) return ''
        throw error
      },
    )
    return this.#token
  }

  #discard(token: Promise<string>): void {
    if (this.#token === token) this.#token = undefined
  }
}
