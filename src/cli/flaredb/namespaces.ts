/** `flaredb ns`: namespace commands. */

import type { Command } from 'commander'
import type { ModeName, NamespaceInfo } from '../../client/flaredb/index.ts'
import { NodeError } from '../../node/error.ts'
import { parseSize, parseUint64 } from '../flags.ts'
import { formatSize, printNotice } from '../output.ts'
import { type Session, withSession } from './run.ts'

const COLUMNS = [
  'namespace',
  ['id', 'right'],
  'mode',
  ['regions', 'right'],
  ['keys', 'right'],
  ['size', 'right'],
  'limits',
  'operation',
] as const

export function addNamespaceCommands(flare: Command): void {
  const ns = flare.command('ns').description('Manage namespaces')
  ns.command('ls')
    .alias('list')
    .description('List namespaces')
    .argument('[name]')
    .action(withSession(list))
  ns.command('create')
    .description('Create a namespace')
    .argument('<name>')
    .option('--mode <mode>', 'strong or eventual', 'strong')
    .action(withSession(create))
  ns.command('set')
    .description('Change the mode or quota of a namespace while it is in use')
    .argument('<name>')
    .option('--mode <mode>', 'strong or eventual; the current mode cancels a pending change')
    .option('--wait', 'wait for the mode change to finish')
    .option('--max-bytes <size>', 'size quota, such as 10GiB (0 for no limit)')
    .option(
      '--max-keys <number>',
      'key quota, including old versions until garbage collection (0 for no limit)',
    )
    .action(withSession(set))
  ns.command('drop')
    .description('Drop a namespace and all its data')
    .argument('<name>')
    .option('--yes', 'confirm the deletion')
    .action(withSession(drop))
}

async function list({ db, out }: Session, name: string | undefined) {
  const found = await db.admin.namespaces(name)
  out.show({ namespaces: found }, COLUMNS, found.map(rowOf))
}

async function create({ db, out, options }: Session, name: string) {
  const created = await db.admin.createNamespace(name, modeOf(options.mode))
  out.result(created, `namespace ${created.name} created: ${created.mode}, id ${created.id}`)
}

async function set({ db, out, options }: Session, name: string) {
  const { maxBytes, maxKeys } = options
  const mode = options.mode === undefined ? undefined : modeOf(options.mode)
  if (mode === undefined && maxBytes === undefined && maxKeys === undefined) {
    throw new NodeError('specify at least one of --mode, --max-bytes and --max-keys')
  }
  if (maxBytes !== undefined || maxKeys !== undefined) {
    await db.admin.limitNamespace(name, {
      maxBytes: maxBytes === undefined ? undefined : parseSize('--max-bytes', `${maxBytes}`),
      maxKeys: maxKeys === undefined ? undefined : parseUint64('--max-keys', `${maxKeys}`),
    })
  }
  if (mode !== undefined) await db.admin.setMode(name, mode)
  const info = await pollNamespace({ db, out }, name, options.wait === true)
  const quota = limitsOf(info) || 'no limit'
  out.result(info, `namespace ${name}: ${info.doing === '' ? info.mode : info.doing}, ${quota}`)
}

/** Returns the namespace's state. With `wait`, polls until no mode change is in progress. */
async function pollNamespace(
  { db, out }: Pick<Session, 'db' | 'out'>,
  name: string,
  wait: boolean,
): Promise<NamespaceInfo> {
  for (let lastStatus = ''; ; ) {
    const [info] = await db.admin.namespaces(name)
    if (info === undefined) throw new NodeError(`namespace ${name} was dropped`)
    if (info.doing === '' || !wait) return info
    if (info.doing !== lastStatus && !out.json) printNotice(info.doing)
    lastStatus = info.doing
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS))
  }
}

const POLL_INTERVAL_MS = 500

function modeOf(mode: unknown): ModeName {
  if (mode === 'strong' || mode === 'eventual') return mode
  throw new NodeError(`invalid mode ${mode}; expected strong or eventual`)
}

async function drop({ db, out, options }: Session, name: string) {
  if (!options.yes) {
    throw new NodeError(`this deletes all data in namespace ${name}; add --yes to confirm`)
  }
  await db.admin.dropNamespace(name)
  out.result({ dropped: name }, `namespace ${name} dropped`)
}

const rowOf = (info: NamespaceInfo): readonly unknown[] => [
  info.name,
  info.id,
  info.mode,
  info.regions,
  info.keys,
  formatSize(info.bytes),
  limitsOf(info),
  info.doing,
]

const limitsOf = ({ maxBytes, maxKeys }: NamespaceInfo): string =>
  [maxBytes > 0n ? formatSize(maxBytes) : '', maxKeys > 0n ? `${maxKeys} keys` : '']
    .filter((limit) => limit !== '')
    .join(', ')
