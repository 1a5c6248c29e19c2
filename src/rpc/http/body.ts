/** The body of an HTTP request, up to a size. */

import type { IncomingMessage } from 'node:http'

/** How many times too large a body may be and still be read to its end: many clients hear no answer before. */
const PATIENCE = 4

/** Undefined: it is larger, which is known at once if the request says so. Of one without end the connection is closed. */
export function bodyOf(request: IncomingMessage, most: number): Promise<Buffer | undefined> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    let bytes = 0
    if (Number(request.headers['content-length'] ?? 0) > most) resolve(undefined)
    request.on('data', (chunk: Buffer) => {
      bytes += chunk.length
      if (bytes <= most) chunks.push(chunk)
      else if (bytes > PATIENCE * most) request.destroy()
      else chunks.length = 0
    })
    request.on('end', () => resolve(bytes > most ? undefined : Buffer.concat(chunks)))
    request.on('error', reject)
  })
}
