/**
 * The client URL of each member, learned from link handshakes. The URLs are persisted, so that the
 * member list is complete while a member is down. Former members are dropped at start.
 */

import { existsSync, readFileSync } from 'node:fs'
import { tryUpdateFile } from '../../base/best-effort.ts'
import type { Log } from '../../base/ports.ts'
import { writeAtomically } from '../disk/data-directory.ts'

/** By node name. Plain data, so that it can be posted to workers. */
export type ClientUrls = Readonly<Record<string, string>>

export class ClientUrlStore {
  readonly #path: string
  #urls: ClientUrls

  /** `own` overrides the stored URL of this node. */
  constructor(path: string, members: readonly string[], own: ClientUrls) {
    this.#path = path
    const stored = Object.entries(readUrls(path)).filter(([name]) => members.includes(name))
    this.#urls = { ...Object.fromEntries(stored), ...own }
  }

  get urls(): ClientUrls {
    return this.#urls
  }

  /** Returns true if the URL changed. */
  update(name: string, url: string, log: Log): boolean {
    if (url === '' || this.#urls[name] === url) return false
    this.#urls = { ...this.#urls, [name]: url }
    const content = `${JSON.stringify(this.#urls, null, 2)}\n`
    tryUpdateFile(this.#path, log, () => writeAtomically(this.#path, content))
    return true
  }
}

/** A damaged file is ignored, because the URLs are learned again. */
function readUrls(path: string): ClientUrls {
  if (!existsSync(path)) return {}
  try {
    const entries = Object.entries(JSON.parse(readFileSync(path, 'utf8')))
    return Object.fromEntries(entries.filter(([, url]) => typeof url === 'string')) as ClientUrls
  } catch {
    return {}
  }
}
