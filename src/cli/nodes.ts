/** Loads the node configs that a command-line argument names. */

import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { loadConfig } from '../config/load.ts'
import type { NodeConfig } from '../config/schema.ts'
import { NodeRefused } from '../node/refused.ts'

export interface KnownNode {
  readonly file: string
  readonly config: NodeConfig
}

/** Loads one config file, or all config files of a directory in name order. */
export function nodesOf(place: string, sets: readonly string[]): KnownNode[] {
  const files = isDirectory(place)
    ? readdirSync(place)
        .filter((name) => /\.ya?ml$/.test(name))
        .sort()
        .map((name) => join(place, name))
    : [place]
  if (files.length === 0) {
    throw new NodeRefused(`no config files in ${place}; create them with plasma init ${place}`)
  }
  const nodes = files.map((file) => ({
    file,
    config: loadConfig({ file, environment: process.env, sets }),
  }))
  for (const [i, { config, file }] of nodes.entries()) {
    const other = nodes.findIndex((node) => node.config.node === config.node)
    if (other !== i) {
      throw new NodeRefused(
        `${file} and ${nodes[other]?.file} both configure node ${config.node}; node names must be unique`,
      )
    }
  }
  return nodes
}

function isDirectory(place: string): boolean {
  return statSync(place, { throwIfNoEntry: false })?.isDirectory() ?? false
}
