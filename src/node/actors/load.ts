/** Imports the actor files of a config. Every problem is a `ConfigError` with a file and a line. */

import { statSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import type { DurableActor } from '../../actors/durable/definition.ts'
import { durableActorsOf, InvalidActor } from '../../actors/user/definitions.ts'
import type { ParsedConfig } from '../config/load.ts'
import { preferSources } from '../config/own-files.ts'
import { ConfigError } from '../config/problem.ts'
import { runAs } from './guard.ts'
import { explainImportError, locateText } from './import-error.ts'

/** For the main thread, before the node touches its data. */
export async function loadConfiguredActors(parsed: ParsedConfig): Promise<DurableActor[]> {
  const { config, merged } = parsed
  const actors = await loadActors(config.actors, merged.locate(['actors']))
  const [durable] = actors
  if (durable === undefined || config.flare.enabled) return actors
  throw new ConfigError([
    {
      location: merged.locate(['flare', 'enabled']),
      path: 'flare.enabled',
      message: `is false, but the durable actor ${durable.kind} keeps its state in FlareDB`,
      fix: 'enable FlareDB, or remove the actor',
    },
  ])
}

/** `files` are absolute paths, and `location` is where the config lists them. */
export async function loadActors(
  files: readonly string[],
  location = 'config',
): Promise<DurableActor[]> {
  if (files.length > 0) preferSources()
  const origins = new Map<unknown, string>()
  try {
    for (const file of files) {
      const exported = await importFile(file, location)
      for (const value of exported) origins.set(value, file)
      if (durableActorsOf(exported).length > 0) continue
      throw invalid(file, location, 'exports no actor', 'export the result of defineDurableActor')
    }
    return durableActorsOf([...origins.keys()])
  } catch (error) {
    if (!(error instanceof InvalidActor)) throw error
    const { actor, message } = error
    const where = locateText(origins.get(actor) as string, actor.kind)
    throw new ConfigError([{ location: where, path: '', message }])
  }
}

const invalid = (file: string, location: string, problem: string, fix: string): ConfigError =>
  new ConfigError([{ location, path: 'actors', message: `${file} ${problem}`, fix }])

/** Returns the exported values. */
async function importFile(file: string, location: string): Promise<unknown[]> {
  if (!isFile(file))
    throw invalid(file, location, 'is not a file', 'paths are relative to the config file')
  if (!/\.m?[jt]s$/.test(file))
    throw invalid(file, location, 'is not a module', 'use a .ts or .js file')
  try {
    return Object.values(await runAs({ file }, () => import(pathToFileURL(file).href)))
  } catch (error) {
    throw new ConfigError([explainImportError(file, error)])
  }
}

function isFile(path: string): boolean {
  try {
    return statSync(path).isFile()
  } catch {
    return false
  }
}
