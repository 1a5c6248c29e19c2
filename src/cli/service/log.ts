/** The log of a program that runs beside a cluster. */

import { type Log, type LogLevel, NOOP_METER } from '../../base/ports.ts'
import { openLogger } from '../../node/telemetry/logger.ts'

/**
 * Logs JSON lines to standard output as a node does, with `name` in the field `node`. Call it once.
 * Logging never blocks and never throws. An `Error` belongs in the field `error`.
 */
export const openLog = (name: string, level: LogLevel = 'info'): Log =>
  openLogger({ level, node: name, meter: NOOP_METER })
