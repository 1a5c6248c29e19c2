export type LogLevel = 'debug' | 'info' | 'warn' | 'error'
/** A subset of pino's logger interface. */
export type Log = Readonly<Record<LogLevel, (fields: object, message: string) => void>>

const discard = (): void => {}
export const NOOP_LOG: Log = { debug: discard, info: discard, warn: discard, error: discard }
