/**
 * `plasma cert ca`: the steps that replace a cluster's CA without an outage. For a while, everyone
 * trusts both CAs, so the certificates can change one at a time. See docs/guides/certificates.md.
 *
 * Each step changes the files of one directory. All but the first can be repeated. A running node
 * loads them by itself.
 */

import type { X509Certificate } from 'node:crypto'
import { existsSync, readdirSync } from 'node:fs'
import { basename, join } from 'node:path'
import type { Command } from 'commander'
import { NodeError } from '../../node/error.ts'
import {
  anchorOf,
  certificateId,
  certificatesIn,
  chainOf,
  isRoot,
  subjectText,
} from '../../rpc/certificate-chain.ts'
import {
  CERTIFICATE_DAYS,
  caKeyFile,
  NODE_AUTHORITY,
  newAuthorities,
  pairFiles,
} from '../init/certificates.ts'
import { replaceFile, writeNewFiles } from '../init/write-files.ts'
import { printNotice } from '../output.ts'
import {
  bundleOf,
  clusterNameOf,
  DEFAULT_DIRECTORY,
  isOfNode,
  lifetimeUnder,
  nodeAuthorityIn,
  readCertificates,
  withNewKey,
} from './files.ts'

interface Flags {
  readonly dir: string
}

/** The subdirectory of a new CA that has everything but its key. */
const FOR_NODES = 'for-nodes'

export function addCaCommands(cert: Command): void {
  const ca = cert
    .command('ca')
    .description("Replace the cluster's CA (see docs/guides/certificates.md)")
  const add = (usage: string, description: string) =>
    ca
      .command(usage)
      .description(description)
      .option(
        '--dir <directory>',
        'the directory with the ca.crt that is in use',
        DEFAULT_DIRECTORY,
      )
  add('create', 'Create a new CA, on your own machine')
    .argument('<new-directory>', 'where to write its files')
    .option('--name <name>', "the cluster's name (default: that in the old CA)")
    .action(create)
  add('trust', 'Make a node or a client trust the new CA as well')
    .argument('<file>', "the new CA's ca.crt")
    .action(trust)
  add('switch', 'Give a node a certificate of the new CA, once everyone trusts that CA')
    .argument('<new-directory>', `a copy of the new CA's directory ${FOR_NODES}`)
    .action(switchTo)
  add('distrust', 'Make a node or a client refuse the old CA, once nobody uses it')
    .argument('<id>', "the old CA's ID, as plasma cert show prints it")
    .action(distrust)
}

async function create(directory: string, flags: Flags & { readonly name?: string }): Promise<void> {
  const old = readCertificates(bundleOf(flags.dir))
  const name = flags.name ?? old.map(clusterNameOf).find(Boolean)
  if (name === undefined || !/^\S+$/.test(name))
    throw new NodeError("the old CA does not show the cluster's name; give that with --name")
  const { root, nodeCa } = await newAuthorities(name, `created ${new Date().toISOString()}`)
  // A client with a certificate of the new CA also gets this file, and needs both CAs for a while.
  const bundle = root.issued.cert + old.join('')
  const files = [directory, join(directory, FOR_NODES)].flatMap((each) => [
    { path: bundleOf(each), text: bundle, secret: false },
    ...pairFiles(each, NODE_AUTHORITY, nodeCa),
  ])
  const key = caKeyFile(join(directory, 'ca.key'), root)
  for (const path of writeNewFiles([key, ...files])) console.log(`wrote ${path}`)
  const ids = (all: readonly X509Certificate[]) => all.map(certificateId).join(', ')
  console.log(
    `the new CA has the ID ${ids(certificatesIn(root.issued.cert))}, and the old one ${ids(old)}`,
  )
  console.log(
    `copy only ${join(directory, FOR_NODES)} to the nodes, and keep ca.key off their machines`,
  )
}

/** Takes only the first certificate, so that a repeated step cannot bring the old CA back. */
function trust(file: string, { dir }: Flags): void {
  const [added] = readCertificates(file)
  if (!added.ca || !isRoot(added))
    throw new NodeError(`${file} does not begin with a root CA; name the new CA's ca.crt`)
  const id = certificateId(added)
  const others = readCertificates(bundleOf(dir)).filter((each) => certificateId(each) !== id)
  writeBundle(dir, [added, ...others])
}

async function switchTo(directory: string, { dir }: Flags): Promise<void> {
  const issuer = nodeAuthorityIn(directory)
  const trusted = readCertificates(bundleOf(dir))
  if (caOf(certificatesIn(issuer.cert), trusted) === undefined)
    throw new NodeError(
      `${bundleOf(dir)} lacks the new CA; first run plasma cert ca trust ${bundleOf(directory)} on every node and client`,
    )
  const nodes = heldIn(dir).filter(({ chain: [own] }) => isOfNode(own))
  if (nodes.length === 0)
    throw new NodeError(
      `${dir} has no node's certificate with its key; name the directory with --dir`,
    )
  const days = lifetimeUnder(issuer, dir, CERTIFICATE_DAYS)
  const files = existsSync(join(dir, `${NODE_AUTHORITY}.crt`))
    ? pairFiles(dir, NODE_AUTHORITY, issuer)
    : []
  for (const { name, chain } of nodes) {
    // The key is new too, because a CA is often replaced after keys have leaked.
    files.push(...pairFiles(dir, name, await withNewKey(chain[0], issuer, days)))
  }
  for (const { path, text } of files) {
    replaceFile(path, text)
    console.log(`replaced ${path}`)
  }
}

function distrust(id: string, { dir }: Flags): void {
  const trusted = readCertificates(bundleOf(dir))
  const kept = trusted.filter((each) => certificateId(each) !== id)
  if (kept.length === trusted.length) {
    const absence = `${bundleOf(dir)} has no CA with the ID ${id}, but only ${trusted.map(certificateId).join(', ')}`
    // With a single CA left, the step has probably been done before.
    if (trusted.length > 1) throw new NodeError(absence)
    printNotice(absence)
    return
  }
  if (kept.length === 0) throw new NodeError(`${id} is the only CA in ${bundleOf(dir)}; keep it`)
  const users = heldIn(dir).filter(({ chain }) => caOf(chain, trusted) === id)
  const node = users.find(({ chain: [own] }) => isOfNode(own))
  if (node !== undefined)
    throw new NodeError(
      `${join(dir, node.name)}.crt is from the CA ${id}; check the ID, or first run plasma cert ca switch`,
    )
  writeBundle(dir, kept)
  for (const { name } of users.filter(({ chain: [own] }) => !own.ca))
    printNotice(
      `${join(dir, name)}.crt is from that CA, so the nodes will refuse it; replace or delete it`,
    )
}

const caOf = ([own, ...rest]: readonly X509Certificate[], trusted: readonly X509Certificate[]) =>
  own && anchorOf(chainOf(own, [...rest, ...trusted]), trusted)

/** Returns the certificates in a directory that have their key beside them. */
const heldIn = (dir: string) =>
  readdirSync(dir)
    .filter((file) => file.endsWith('.crt'))
    .map((file) => basename(file, '.crt'))
    .filter((name) => existsSync(join(dir, `${name}.key`)))
    .map((name) => ({ name, chain: readCertificates(join(dir, `${name}.crt`)) }))

function writeBundle(dir: string, trusted: readonly X509Certificate[]): void {
  replaceFile(bundleOf(dir), trusted.join(''))
  for (const each of trusted)
    console.log(`${bundleOf(dir)} has ${certificateId(each)} (${subjectText(each)})`)
}
