/** Writes the bootstrap credential to this node's data directory, if it is this node's turn to make one. */

import { existsSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { Bootstrap } from '../api/gate/bootstrap.ts'
import { tryUpdateFile } from '../base/best-effort.ts'
import type { Log } from '../base/ports/log.ts'
import { writeAtomically } from './data-directory.ts'

const FILE = 'bootstrap-credential'
/** By then every node that is connected has heard of it, or may be asked again. */
const HEARD_MS = 1_000
/** After the file could not be written. */
const RETRY_MS = 5_000

/** Goes on until the cluster could be asked. The file is there once what it holds is good, and after a crash too. */
export async function offerBootstrap(bootstrap: Bootstrap, data: string, log: Log): Promise<void> {
  const file = join(data, FILE)
  const draft = join(data, `${FILE}.draft`)
  const publish = (): void => {
    if (!existsSync(draft)) return
    if (bootstrap.whoHas(readFileSync(draft, 'utf8').trim()) === undefined) {
      rmSync(draft)
      return
    }
    renameSync(draft, file)
    log.warn({ file }, 'nobody may administer the system: make somebody with this credential')
  }
  for (let pauseMs = HEARD_MS; ; ) {
    const attempt = (update: () => void): boolean => {
      const done = tryUpdateFile(file, log, update)
      pauseMs = done ? HEARD_MS : RETRY_MS
      return done
    }
    const offered = await bootstrap.offer((text) =>
      attempt(() => writeAtomically(draft, `${text}\n`, 0o600)),
    )
    await pause(pauseMs, undefined, { ref: false })
    if (offered.ok && attempt(publish)) return
  }
}
