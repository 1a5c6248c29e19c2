/** Loads the node configs that a command-line argument names. */

import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { topLevelKeys } from '../node/config/document.ts'
import { loadConfig } from '../node/config/load.ts'
import { ConfigError } from '../node/config/problem.ts'
import { configSchema, type NodeConfig } from '../node/config/schema.ts'
import { NodeError } from '../node/error.ts'

export interface ConfiguredNode {
  readonly file: string
  readonly config: NodeConfig
}

/**
 * Returns one config file, or all node configs of a directory in name order. `onSkip` gets its other YAML files. A directory
 * without configs of its own may have a folder for each machine, as from `plasma init`.
 */
export function nodeConfigFiles(path: string, onSkip = (_file: string): void => {}): string[] {
  if (!isDirectory(path)) return [path]
  const found = yamlFilesIn(path)
  const own = found.filter(describesNode)
  for (const file of found) if (!own.includes(file)) onSkip(file)
  const inFolders = () =>
    readdirSync(path)
      .sort()
      .map((name) => join(path, name, `${name}.yaml`))
  const files =
    own.length > 0 ? own : inFolders().filter((file) => existsSync(file) && describesNode(file))
  if (files.length === 0) {
    throw new NodeError(`no config files in ${path}; create them with plasma init ${path}`)
  }
  return files
}

/** Loads the files that `nodeConfigFiles` returns. */
export function loadNodeConfigs(
  path: string,
  sets: readonly string[],
  onSkip?: (file: string) => void,
): ConfiguredNode[] {
  const files = nodeConfigFiles(path, onSkip)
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

/**
 * Returns the valid node configs in a directory, which may hold other YAML files, be unreadable or not exist. `onInvalid`
 * gets the error of each file that looks like a node's config but cannot be loaded.
 */
export function findNodeConfigs(
  directory: string,
  onInvalid = (_error: ConfigError): void => {},
): ConfiguredNode[] {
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
      if (!(error instanceof ConfigError)) throw error
      if (describesNode(file)) onInvalid(error)
      return []
    }
  })
}

/** Judges by the keys, so that a node config with a mistake is reported and not skipped. */
function describesNode(file: string): boolean {
  let text: string
  try {
    text = readFileSync(file, 'utf8')
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'EISDIR'
  }
  const keys = topLevelKeys(text)
  if (keys.has('node') && keys.has('cluster')) return true
  const known = [...keys].filter((key) => Object.hasOwn(configSchema.shape, key))
  // In an application's config, `cluster` lists the endpoints.
  const hasCluster = keys.has('cluster') && !/^[^#\n]*\bendpoints\b/m.test(text)
  return 2 * known.length > keys.size && (keys.has('node') || keys.has('links') || hasCluster)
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
