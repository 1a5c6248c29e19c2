/** `plasma new`: creates a project with an actor, a simulation test and a local cluster. */

import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { portsOf } from '../../local/ports.ts'
import { PACKAGE_ROOT, RUNS_FROM_SOURCE } from '../../node/config/own-files.ts'
import { NodeError } from '../../node/error.ts'
import { makeDirectory } from '../../node/os/directories.ts'
import { initCluster } from './command.ts'
import { ACTOR, ACTOR_TEST, COMMANDS, GITIGNORE, readme } from './new-files.ts'

/** In a clone, the package's exports lead to the sources under this condition, so it needs no build. */
const SOURCES = 'plasma-source'
const NODES = ['n1', 'n2', 'n3']
const PORT = 2379

/** Throws `NodeError` unless `directory` is empty or can be created. */
export async function runNew(directory: string): Promise<void> {
  const name = packageName(directory)
  const files = {
    'package.json': json(manifest(name)),
    'tsconfig.json': json({ compilerOptions: COMPILER_OPTIONS }),
    'actors.ts': ACTOR,
    'actors.test.ts': ACTOR_TEST,
    'README.md': readme(name),
    '.gitignore': GITIGNORE,
  }
  try {
    if (existsSync(directory) && readdirSync(directory).length > 0) {
      throw new NodeError(`${directory} is not empty; choose another directory`)
    }
    makeDirectory(directory)
    for (const [file, text] of Object.entries(files)) writeFileSync(join(directory, file), text)
  } catch (error) {
    if (error instanceof NodeError) throw error
    throw new NodeError(`cannot create a project in ${directory}: ${(error as Error).message}`)
  }
  await initCluster(join(directory, 'cluster'), {
    nodes: NODES.join(),
    name: 'plasma',
    port: String(PORT),
    access: 'open',
  })
  const path = /^[\w./-]+$/.test(directory) ? directory : `'${directory.replaceAll("'", "'\\''")}'`
  console.log(`created ${directory}. Next:\n\n${`cd ${path}\n${COMMANDS}`.replace(/^/gm, '  ')}`)
}

const json = (value: object): string => `${JSON.stringify(value, null, 2)}\n`

function packageName(directory: string): string {
  const words = basename(resolve(directory))
    .toLowerCase()
    .match(/[a-z0-9]+/g)
  const name = words?.join('-') ?? 'plasma'
  // A package cannot have the name of its dependency.
  return name === 'plasma' ? 'plasma-project' : name
}

function manifest(name: string): object {
  const own = JSON.parse(readFileSync(join(PACKAGE_ROOT, 'package.json'), 'utf8'))
  const { typescript, '@types/node': nodeTypes } = own.devDependencies
  const endpoints = NODES.map((_, i) => `127.0.0.1:${portsOf(PORT, i).client}`)
  return {
    name,
    private: true,
    type: 'module',
    scripts: {
      check: 'tsc',
      dev: 'plasma dev',
      test: RUNS_FROM_SOURCE ? `node --conditions=${SOURCES} --test` : 'node --test',
      start: 'plasma up cluster',
      deploy: `plasma deploy actors.ts --endpoints ${endpoints.join()}`,
    },
    // The name `plasma` belongs to another package on the registry.
    dependencies: { plasma: `file:${PACKAGE_ROOT}` },
    devDependencies: { '@types/node': nodeTypes, typescript },
    // Gives the scripts a Node that runs TypeScript, whichever one the host has.
    optionalDependencies: own.optionalDependencies,
  }
}

const COMPILER_OPTIONS = {
  target: 'esnext',
  module: 'nodenext',
  ...(RUNS_FROM_SOURCE && { customConditions: [SOURCES] }),
  types: ['node'],
  strict: true,
  noUncheckedIndexedAccess: true,
  noEmit: true,
  allowImportingTsExtensions: true,
  erasableSyntaxOnly: true,
  verbatimModuleSyntax: true,
  skipLibCheck: true,
}
