/** Loads the node configs that a command-line argument names. */

import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { loadConfig } from '../node/config/load.ts'
import { ConfigError } from '../node/config/problem.ts'
import type { NodeConfig } from '../node/config/schema.ts'
import { NodeError } from '../node/error.ts'

export interface ConfiguredNode {
  readonly file: string
  readonly config: NodeConfig
}

/** Loads one config file, or all config files of a directory in name order. */
export function loadNodeConfigs(path: string, sets: readonly string[]): ConfiguredNode[] {
  const files = isDirectory(path) ? yamlFilesIn(path) : [path]
  if (files.length === 0) {
    throw new NodeError(`no config files in ${path}; create them with plasma init ${path}`)
  }
  const nodes = files.map((file) => ({
    file,
    config: loadConfig({ file, environment: process.env, sets }),
  }))
  for (const [i, { config, file }] of nodes.entries()) {
    const other = nodes.findIndex((node) => node.config.node === config.node)
    if (other !== i) {
      throw new NodeError(
        `${file} and ${nodes[other]?.file} both configure node ${config.node}; node names must be unique`,
      )
    }
  }
  return nodes
}

/** The valid node configs in a directory, which may hold other YAML files, be unreadable or not exist. */
export function findNodeConfigs(directory: string): ConfiguredNode[] {
  let files: string[]
  try {
    files = yamlFilesIn(directory)
  } catch {
    return []
  }
  return files.flatMap((file) => {
    try {
      return [{ file, config: loadConfig({ file, environment: process.env, sets: [] }) }]
    } catch (error) {
      if (error instanceof ConfigError) return []
      throw error
    }
  })
}

function yamlFilesIn(directory: string): string[] {
  return readdirSync(directory)
    .filter((name) => /\.ya?ml$/.test(name))
    .sort()
    .map((name) => join(directory, name))
}

function isDirectory(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() ?? false
}
