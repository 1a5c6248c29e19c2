/** What the doctor concludes from given facts. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { nodeName } from '../../../src/base/ids.ts'
import type { NodeProfile } from '../../../src/core/membership/identity.ts'
import { initialRoster, type Roster } from '../../../src/core/membership/roster.ts'
import type { LinkPeer } from '../../../src/net/link.ts'
import { diagnose } from '../../../src/node/doctor/diagnosis.ts'
import type {
  AddressFacts,
  Facts,
  NodeFacts,
  ProcessFacts,
  RemoteDetails,
} from '../../../src/node/doctor/facts.ts'

type Result = AddressFacts['result']

const VERSIONS = { min: 3, max: 4 }
const HOST = '10.0.0.1'
const CONFIG = { members: ['a', 'b', 'c'], settings: [['access', 'iam'] as const] }
const processOf = (name: string) => ({
  name: nodeName(name),
  key: name.repeat(64),
  start: '1',
  address: '',
})
const ROSTER = initialRoster('c1', CONFIG.members.map(processOf))
const STOPPED: ProcessFacts = { type: 'stopped', listenProblem: undefined }
const SILENT: Result = { type: 'no-reply', error: undefined, answersTcp: false }
const PONG = { type: 'pong', rttMs: 12, observed: { host: HOST, port: 5000 } } as const

function without(name: string): Roster {
  const members = ROSTER.members.filter((member) => member.name !== name)
  const removed = ROSTER.members.filter((member) => member.name === name)
  return { ...ROSTER, version: 1, members, removed, secretAdmits: false }
}

function answer(
  name: string,
  change: Partial<NodeProfile> = {},
  rest: Partial<RemoteDetails> = {},
) {
  const flags = {
    running: true,
    established: true,
    isBootstrapNode: true,
    maxVersion: VERSIONS.max,
    incarnation: '',
  }
  const lists = { linked: [], lastStarts: [] }
  const profile = {
    ...processOf(name),
    config: CONFIG,
    roster: ROSTER,
    ...flags,
    ...lists,
    ...change,
  }
  const details = { cluster: 'test', clockOffsetMs: 0, profile, ...rest }
  return { ...PONG, node: { versions: VERSIONS, details } }
}

function at(peer: string | undefined, result: Result): AddressFacts {
  const address = `${peer ?? 'seed'}.example:1`
  return { entry: address, address, origin: 'links.bootstrap', peer, result }
}

function link(name: string, rest: Partial<LinkPeer> = {}): LinkPeer {
  const traffic = { sentBytes: 0, receivedBytes: 0, droppedFrames: 0 }
  return { name: nodeName(name), connected: rest.path !== undefined, ...traffic, ...rest }
}

const running = (...links: LinkPeer[]): ProcessFacts => ({ type: 'running', links, nat: 'unknown' })
const LINKED = running(link('b', { path: 'direct', rttMs: 0 }), link('c', { path: 'punched' }))

/** The facts of node a. */
function facts(
  addresses: AddressFacts[],
  process = STOPPED,
  change: Partial<NodeFacts> = {},
): Facts {
  const directory = {
    key: 'a'.repeat(64),
    roster: ROSTER,
    rejoined: false,
    directoryProblem: undefined,
  }
  const node = { name: 'a', cluster: 'test', versions: VERSIONS, config: CONFIG, linksHost: HOST }
  return { node: { ...node, ...directory, ...change }, process, addresses, hosts: [HOST] }
}

/** The findings about one subject, each as `severity cause: text; fix`. */
function about(subject: string, given: Facts): string {
  return diagnose(given)
    .filter((finding) => finding.subject === subject)
    .map(({ severity, cause, text, fix }) => `${severity} ${cause}: ${text}; ${fix}`)
    .join('\n')
}

describe('the diagnosis of a peer', () => {
  const otherSetting = { ...CONFIG, settings: [['access', 'open'] as const] }
  const CASES: readonly (readonly [string, Result, RegExp, Partial<NodeFacts>?])[] = [
    ['agreement', answer('b'), /^ok reachable: answers at b.example:1 in 12 ms/],
    ['an unknown name', { type: 'unresolved', error: 'ENOTFOUND' }, /^error dns: .*add the name/],
    ['a DNS outage', { type: 'unresolved', error: 'EAI_AGAIN' }, /^error dns: .*DNS servers/],
    ['IPv6', { type: 'unresolved', error: 'IPV6' }, /^error dns: .*no IPv4/],
    ['a closed port', { ...SILENT, error: 'ECONNREFUSED' }, /^error port-closed: .*start the node/],
    ['a local firewall', { ...SILENT, error: 'EPERM' }, /^error udp-blocked: this machine/],
    ['no route', { ...SILENT, error: 'ENETUNREACH' }, /^error no-route: .*ENETUNREACH/],
    [
      'blocked UDP',
      { ...SILENT, answersTcp: true },
      /^error udp-blocked: .*this machine's firewall/,
    ],
    ['blocked TCP', { type: 'no-connection', error: undefined }, /^error tcp-blocked: .*allow TCP/],
    ['silence', SILENT, /^error no-reply: /],
    ['another program', { ...PONG, node: undefined }, /^error not-plasma: /],
    [
      'another secret',
      { ...PONG, node: { versions: VERSIONS, details: undefined } },
      /^error secret: /,
    ],
    [
      'another name',
      answer('b', {}, { cluster: 'x' }),
      /^error cluster-name: .*cluster x, .* test/,
    ],
    [
      'another ID',
      answer('b', { roster: { ...ROSTER, clusterId: 'c2' } }),
      /^error cluster-id: .*c2.*c1/,
    ],
    [
      'another setting',
      answer('b', { config: otherSetting }),
      /^error setting: access is iam .* open on b/,
    ],
    [
      'a removal',
      answer('b', { roster: without('a') }),
      /^error removed: a was removed.*plasma join/,
    ],
    [
      'a lost directory',
      answer('b'),
      /^error unknown-key: .*--rejoin/,
      { key: '', roster: undefined },
    ],
    ['a rejoin in progress', answer('b'), /^ok reachable/, { key: 'f'.repeat(64), rejoined: true }],
    [
      'a lost directory after a removal',
      answer('b', { roster: without('c') }),
      /^error unknown-key: .*plasma member replace a/,
      { key: '', roster: undefined },
    ],
    [
      "the peer's unknown key",
      answer('b', { key: 'f'.repeat(64) }),
      /^error unknown-key: b runs with a key/,
      { roster: without('c') },
    ],
    ['a clock ahead', answer('b', {}, { clockOffsetMs: 61_000 }), /\nwarning clock: .*61 s ahead/],
    ['a clock behind', answer('b', {}, { clockOffsetMs: -9000 }), /\nwarning clock: .*9 s behind/],
    ['a small clock offset', answer('b', {}, { clockOffsetMs: 4000 }), /^ok reachable[^\n]*$/],
    ['a reused address', answer('c'), /^error other-node: c now answers/],
  ]
  for (const [name, result, expected, node] of CASES) {
    it(`explains ${name}`, () => {
      assert.match(about('b', facts([at('b', result)], STOPPED, node)), expected)
    })
  }

  it('names the side with the older version', () => {
    const { details } = answer('b', {}, { profile: undefined }).node
    const withVersion = (max: number) =>
      about('b', facts([at('b', { ...PONG, node: { versions: { min: max, max }, details } })]))
    assert.match(withVersion(2), /^error version: .*version 2, this node 3 to 4; .* on that node/)
    assert.match(withVersion(5), /on this node$/)
  })

  it('blames the other side for blocked UDP if other addresses answer', () => {
    const given = facts([at('b', { ...SILENT, answersTcp: true }), at('c', answer('c'))])
    assert.match(about('b', given), /^error udp-blocked: .*has a link to it either.*on that side/)
  })

  it('says why a link has fallen back to UDP, and is silent if the peer has dialed over TCP', () => {
    const target = {
      ...at('b', answer('b')),
      tcpFailure: { type: 'no-connection', error: 'ECONNREFUSED' },
    } as const
    const over = (transport: 'udp' | 'tcp') =>
      about('b', facts([target], running(link('b', { path: 'direct', transport }))))
    assert.match(over('udp'), /warning port-closed: .*falls back to UDP/)
    assert.doesNotMatch(over('tcp'), /warning/)
  })

  it('trusts a link over a silent address', () => {
    const relayed = link('c', { path: 'relayed', relay: nodeName('b'), rttMs: 40 })
    const given = facts(
      [at('c', SILENT)],
      running(link('b', { path: 'direct', rttMs: 0 }), relayed),
    )
    assert.match(about('b', given), /^ok linked: the link is direct, .* <1 ms[^\n]*$/)
    assert.match(about('c', given), /^ok linked: the link is relayed through b, .* 40 ms[^\n]*$/)
  })

  it('warns of a disagreement that the next start would meet', () => {
    const given = facts([at('b', answer('b', { config: otherSetting }))], LINKED)
    assert.match(about('b', given), /^ok linked.*\nwarning setting/)
  })

  it('knows that a silent peer is up if another member is linked with it', () => {
    const addresses = [at('b', answer('b', { linked: [processOf('c')] })), at('c', SILENT)]
    assert.match(about('c', facts(addresses)), /^ok indirect: .*b has a link to it/)
    assert.match(about('c', facts(addresses, running())), /^error indirect: /)
  })

  it("reports the running node's last handshake if the probe shows nothing", () => {
    const failure = { cause: 'identity', reason: 'an outdated copy', atMs: 0 } as const
    for (const result of [answer('b'), SILENT]) {
      const given = facts([at('b', result)], running(link('b', { failure })))
      assert.match(about('b', given), /^error no-link: .*an outdated copy/)
    }
    assert.match(about('b', facts([at('b', answer('b'))], running())), /^error no-link: answers/)
  })

  it('covers the members of the newest roster, with or without an address', () => {
    assert.match(about('c', facts([at('b', answer('b'))])), /^error no-address/)
    assert.equal(about('c', facts([at('b', answer('b', { roster: without('c') }))])), '')
  })
})

describe('the diagnosis of a bootstrap address', () => {
  it('belongs to the peer that answers there', () => {
    const given = facts([at(undefined, answer('b'))])
    assert.match(about('b', given), /^ok reachable/)
    assert.equal(about('seed.example:1', given), '')
  })

  it('is an error only while a peer is missing', () => {
    const dead = [at(undefined, SILENT)]
    assert.match(about('seed.example:1', facts(dead)), /^error no-reply/)
    assert.match(about('seed.example:1', facts(dead, LINKED)), /^warning no-reply/)
  })

  it('tells a duplicate from the running node itself', () => {
    const self = [at(undefined, answer('a'))]
    assert.equal(about('seed.example:1', facts(self, LINKED)), '')
    assert.match(about('seed.example:1', facts(self)), /^error duplicate/)
  })
})

describe('the diagnosis of the node itself', () => {
  it('reports what keeps it from starting', () => {
    const process = { type: 'stopped', listenProblem: 'port in use; change it' } as const
    const node = {
      directoryProblem: 'damaged; restore it',
      roster: without('a'),
      linksHost: '127.0.0.1',
    }
    const text = about('a', facts([at('b', SILENT)], process, node))
    assert.deepEqual(text.match(/^[^:]+/gm), [
      'warning not-running',
      'error data-directory',
      'error removed',
      'error listen',
      'error loopback',
    ])
  })

  it('derives the type of NAT from the addresses that peers see', () => {
    const nat = (host: string, ...ports: number[]): string => {
      const addresses = ports.map((port) => at('b', { ...answer('b'), observed: { host, port } }))
      return /\w+ nat: .*/.exec(about('a', facts(addresses)))?.[0] ?? 'unknown'
    }
    assert.equal(nat(HOST), 'unknown')
    assert.match(nat(HOST, 1, 1), /^ok nat: no NAT/)
    assert.match(nat('203.0.113.1', 1), /two reachable addresses are needed/)
    assert.match(nat('203.0.113.1', 1, 1), /hole punching can work/)
    assert.match(nat('203.0.113.1', 1, 2), /^warning nat: .*symmetric/)
  })

  it("prefers the running node's own view of its NAT", () => {
    const given = facts([at('b', answer('b'))], { type: 'running', links: [], nat: 'firewall' })
    assert.match(about('a', given), /ok nat: a firewall/)
  })
})
