/** Evaluates deployed bundles. Only user threads may call this. */

import { registerHooks, setSourceMapsSupport } from 'node:module'
import { setImmediate } from 'node:timers/promises'
import { inflateSync } from 'node:zlib'
import type { DurableActor } from '../../actors/durable/definition.ts'
import { withReverseMigrations } from '../../actors/durable/state.ts'
import { durableActorsOf } from '../../actors/user/definitions.ts'
import type { Bytes } from '../../base/bytes.ts'
import { MAX_SOURCE_BYTES } from '../../core/durable/deployments.ts'
import { DEPLOYED_ROOT, runAs } from '../actors/guard.ts'
import { loadActors } from '../actors/load.ts'
import { manifestOf } from '../actors/manifest.ts'

export interface Bundle {
  readonly hash: string
  readonly bytes: Bytes
}

export interface DeployedCode {
  readonly bundle: Bundle
  /** By kind: the code of its highest version, which has the reverse migrations. */
  readonly newer: ReadonlyMap<string, Bundle>
}

const LIBRARY = 'plasma-cluster/actors'
const LIBRARY_URL = `file://${DEPLOYED_ROOT}library.mjs`
const PLACE = new RegExp(`[( ]${DEPLOYED_ROOT}(.+?:\\d+):\\d+`, 'g')

/** This thread's bundles, by URL. */
const bundles = new Map<string, Bytes>()
let hooks: Promise<void> | undefined

export async function loadDeployed({ bundle, newer }: DeployedCode): Promise<DurableActor[]> {
  const actors: DurableActor[] = []
  for (const actor of await importBundle(bundle)) {
    const other = newer.get(actor.kind)
    const highest = other && (await importBundle(other)).find(({ kind }) => kind === actor.kind)
    actors.push(highest ? withReverseMigrations(actor, highest) : actor)
  }
  return actors
}

/**
 * Loads all that a user thread needs, including the config's `files`, which may have changed. Returns the manifest as
 * JSON. The message of an error has the source line, if there is one.
 */
export async function describeDeployed(code: DeployedCode & { files: readonly string[] }) {
  await loadActors(code.files)
  try {
    const actors = await loadDeployed(code)
    // A promise that the top level has left behind may still end the thread.
    await setImmediate()
    return JSON.stringify(actors.map(manifestOf))
  } catch (error) {
    const stack = error instanceof Error ? (error.stack ?? '') : ''
    const places = Array.from(stack.matchAll(PLACE), ([, place = '']) => place)
    const place = places.find((each) => !each.includes('node_modules/')) ?? places[0]
    throw new Error(`${place ? `${place}: ` : ''}${error instanceof Error ? error.message : error}`)
  }
}

/** Does the part of loading that is the same for every bundle. */
export const warmUp = (): Promise<void> => (hooks ??= addHooks())

async function importBundle({ hash, bytes }: Bundle): Promise<readonly DurableActor[]> {
  await warmUp()
  const file = `${DEPLOYED_ROOT}${hash.slice(0, 12)}.mjs`
  bundles.set(`file://${file}`, bytes)
  const exported = await runAs({ file }, () => import(`file://${file}`))
  const actors = durableActorsOf(Object.values(exported))
  if (actors.length > 0) return actors
  throw new Error('the file exports no actor; export the result of defineDurableActor')
}

/** The program is a bundle itself, so its copy of the library has no URL that could be imported. */
async function addHooks(): Promise<void> {
  const library = await import('../../actors/index.ts')
  Object.assign(globalThis, { [Symbol.for(LIBRARY)]: library })
  const exports = `export const { ${Object.keys(library)} } = globalThis[Symbol.for('${LIBRARY}')]`
  setSourceMapsSupport(true)
  registerHooks({
    resolve(specifier, context, next) {
      if (bundles.has(specifier)) return { url: specifier, shortCircuit: true }
      const isLibrary = specifier === LIBRARY && bundles.has(context.parentURL ?? '')
      return isLibrary ? { url: LIBRARY_URL, shortCircuit: true } : next(specifier, context)
    },
    load(url, context, next) {
      const bytes = bundles.get(url)
      if (bytes === undefined && url !== LIBRARY_URL) return next(url, context)
      const source = bytes
        ? `${inflateSync(bytes, { maxOutputLength: MAX_SOURCE_BYTES })}`
        : exports
      return { format: 'module', source, shortCircuit: true }
    },
  })
}
