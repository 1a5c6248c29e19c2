/** The environment of an actor process. Effects get their secrets from it, but must not find the cluster's there. */

import type { Environment } from '../config/sources.ts'

/** Plasma's config and credentials, and those with which `etcdctl` reaches it. Windows ignores the case. */
const RESERVED = /^(?:PLASMA|ETCDCTL)_/i

/** `sources` are the variables from which the config file builds the cluster's `secrets`. */
export function actorEnvironment(
  secrets: readonly string[],
  sources: readonly string[],
): Environment {
  const isKept = ([name, value = '']: [string, string | undefined]): boolean =>
    !RESERVED.test(name) &&
    !sources.includes(name) &&
    !secrets.some((secret) => value.includes(secret))
  return Object.fromEntries(Object.entries(process.env).filter(isKept))
}

/** Why an actor process lacks a variable, and the fix. */
export function explainMissing(name: string): { problem: string; remedy: string } {
  const prefix = RESERVED.exec(name)?.[0]
  return prefix === undefined
    ? {
        problem: 'is not set on every node, or it holds the cluster secret',
        remedy: "give it a value of its own in the nodes' environment, and restart them",
      }
    : {
        problem: `is withheld from actor code, like every variable that begins with ${prefix}`,
        remedy: 'use another name, in the effect and in the environment of every node',
      }
}
