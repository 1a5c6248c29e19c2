/** Imports the actor files of a config. Every problem is a `ConfigError` with a file and a line. */

import { statSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import {
  InvalidActor,
  isUserActor,
  type UserActor,
  type UserActorDeps,
  userActorDeps,
} from '../../actors/user/definitions.ts'
import type { ParsedConfig } from '../config/load.ts'
import { preferSources } from '../config/own-files.ts'
import { ConfigError } from '../config/problem.ts'
import { runAs } from './guard.ts'
import { explainImportError, locateText } from './import-error.ts'

/** For the main thread, before the node touches its data. */
export async function loadConfiguredActors(parsed: ParsedConfig): Promise<UserActorDeps> {
  const { config, merged } = parsed
  const actors = await loadActors(config.actors, merged.locate(['actors']))
  const [durable] = actors.durableActors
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
): Promise<UserActorDeps> {
  if (files.length > 0) preferSources()
  const origins = new Map<UserActor, string>()
  for (const file of files) {
    for (const actor of await importActors(file, location)) origins.set(actor, file)
  }
  try {
    return userActorDeps([...origins.keys()])
  } catch (error) {
    if (!(error instanceof InvalidActor)) throw error
    const { actor, message } = error
    const where = locateText(origins.get(actor) as string, actor.kind)
    throw new ConfigError([{ location: where, path: '', message }])
  }
}

async function importActors(file: string, location: string): Promise<UserActor[]> {
  const invalid = (problem: string, fix: string): ConfigError =>
    new ConfigError([{ location, path: 'actors', message: `${file} ${problem}`, fix }])
  if (!isFile(file)) throw invalid('is not a file', 'paths are relative to the config file')
  if (!/\.m?[jt]s$/.test(file)) throw invalid('is not a module', 'use a .ts or .js file')
  let exported: Record<string, unknown>
  try {
    exported = await runAs({ file }, () => import(pathToFileURL(file).href))
  } catch (error) {
    throw new ConfigError([explainImportError(file, error)])
  }
  const actors = Object.values(exported).filter(isUserActor)
  if (actors.length > 0) return actors
  throw invalid('exports no actor', 'export the result of defineDurableActor or defineActor')
}

function isFile(path: string): boolean {
  try {
    return statSync(path).isFile()
  } catch {
    return false
  }
}
