/** Every method of every service in `proto`, as `service/method`. */

import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

const PROTO = join(import.meta.dirname, '../../proto')

const ALL = globSync('**/*.proto', { cwd: PROTO }).flatMap((file) => {
  const text = readFileSync(join(PROTO, file), 'utf8').replace(/\/\/.*$/gm, '')
  const [, packageName = ''] = /^package ([\w.]+);/m.exec(text) ?? []
  return [...text.matchAll(/^service (\w+) \{(.*?)^\}/gms)].flatMap(([, service, body = '']) =>
    [...body.matchAll(/\brpc (\w+)/g)].map(([, method]) => `${packageName}.${service}/${method}`),
  )
})

/** A batch never reaches the gate, only its calls do. */
export const RPCS: readonly string[] = ALL.filter((rpc) => rpc !== 'plasma.v1.ActorBatches/Call')
