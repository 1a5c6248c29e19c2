/** The environment of an actor process. Effects get their secrets from it, but must not find the cluster's there. */

import { RESERVED_VARIABLE } from '../../attempts/secrets.ts'
import type { Environment } from '../config/sources.ts'

/** `sources` are the variables from which the config file builds the cluster's `secrets`. */
export function actorEnvironment(
  secrets: readonly string[],
  sources: readonly string[],
): Environment {
  const isKept = ([name, value = '']: [string, string | undefined]): boolean =>
    !RESERVED_VARIABLE.test(name) &&
    !sources.includes(name) &&
    !secrets.some((secret) => value.includes(secret))
  return Object.fromEntries(Object.entries(process.env).filter(isKept))
}
