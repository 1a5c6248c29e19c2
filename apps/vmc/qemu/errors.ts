/** Messages for tenants: one short line without the host's paths. */

import { MAX_ERROR_LENGTH } from '../actors/protocol.ts'
import type { QemuOptions } from './options.ts'

/** An error whose message was written for tenants. */
export class TenantError extends Error {}

/** Returns an error handler that rethrows all errors without one of the codes. */
export function ignore(...codes: string[]): (error: unknown) => undefined {
  return (error) => {
    if (!codes.includes(String((error as NodeJS.ErrnoException).code))) throw error
  }
}

/** Returns `what` and the last line of `output`, which a program or Node.js has written. */
export function summarize(what: string, output: string, options: QemuOptions): string {
  if (/No space left on device|quota exceeded|ENOSPC|EDQUOT/.test(output)) {
    return `${what}: the host's file system is full`
  }
  const { dataDirectory, imageDirectory, sharedDirectory, qemu, qemuImg } = options
  // These may contain spaces, quotes and newlines, which the patterns below would stop at.
  const paths = [dataDirectory, imageDirectory, sharedDirectory ?? '/', qemu, qemuImg]
    .flatMap((path) => [path, JSON.stringify(path).slice(1, -1)])
    .sort((a, b) => b.length - a.length)
  const lines = paths.reduce((text, path) => text.replaceAll(path, '/'), output).trim()
  const line = lines
    .slice(lines.lastIndexOf('\n') + 1)
    .replace(/'\/[^']*'|(?<!\w)\/[^\s'"\]:]*/g, '<path>')
    .replace(/^(qemu[\w-]*|<path>): (-\w+ .*?: )?/, '')
    .replace(/[^ -~]/g, '?')
  return (line === '' ? what : `${what}: ${line}`).slice(0, MAX_ERROR_LENGTH)
}

/** Logs `error` in full, and returns what a tenant may see of it. */
export function tenantError(what: string, error: unknown, options: QemuOptions): TenantError {
  if (error instanceof TenantError) return error
  options.log.warn({ what, error: String(error) }, 'a hypervisor operation failed')
  return new TenantError(summarize(what, error instanceof Error ? error.message : '', options))
}
