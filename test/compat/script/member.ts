/** `etcdctl member`, on a cluster of one member. */

import assert from 'node:assert/strict'
import { custom, type Step, type StepContext } from '../steps.ts'

const PEER = 'http://127.0.0.1:1'

/** Returns each command's exit code, its first line or error, and the gRPC code of the error. */
async function transcript({ etcdctl, raw }: StepContext): Promise<string> {
  const lines: string[] = []
  const member = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await etcdctl(['member', ...args])
    const text = args[0] === 'list' ? stdout.match(/^.*unstarted.*$/m) : stdout.match(/^.+/)
    const error = stderr.match(/code = \w+|^Error: .*/gm) ?? []
    lines.push(`${args[0]} ${code} ${text ?? ''} ${error}`.replace(/ *\b[\da-f]{12,16}\b/g, ' ID'))
    return stdout
  }
  const [self = ''] = (await member('list')).split(',')
  const status = JSON.parse((await etcdctl(['endpoint', 'status', '-w', 'json'])).stdout)[0].Status
  assert.equal(status.header.member_id, Number(BigInt(`0x${self}`)))
  assert.equal(status.leader, status.header.member_id)

  // etcdctl checks URLs itself, so only other clients see the server's error.
  for (const peerURLs of [[], ['ftp://a:1'], ['http://a'], ['http://a:1/path'], [PEER, 'a:1']]) {
    const failure = await raw.call('Cluster/MemberAdd', { peerURLs, isLearner: true }, {})
    lines.push(JSON.stringify(failure))
  }
  const added = await member('add', 'b', `--peer-urls=${PEER}`, '--learner')
  const [, id = ''] = /^Member +(\w+) added/.exec(added) ?? []
  await member('list')
  await member('add', 'c', `--peer-urls=${PEER},http://127.0.0.1:3`)
  await member('promote', id)
  await member('promote', self)
  await member('update', id, '--peer-urls=http://127.0.0.1:2')
  await member('update', self, '--peer-urls=http://127.0.0.1:2')
  await member('list')
  // Before 3.6.12, etcd's list shows an updated learner as a voter.
  lines.push(String(lines.pop()).replace(/true|false/, ''))
  await member('remove', self)
  await member('remove', id)
  await member('list')
  await member('remove', id)
  await member('promote', id)
  await member('update', id, `--peer-urls=${PEER}`)
  assert.match(lines.join('\n'), /ID, unstarted, , http:\/\/127.0.0.1:1, , true/)
  return lines.join('\n')
}

export const MEMBER: readonly Step[] = [custom('etcdctl member', transcript)]
