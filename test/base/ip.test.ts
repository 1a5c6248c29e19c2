/** Parsing of IP addresses and matching of CIDR networks. */

import assert from 'node:assert/strict'
import { isIP } from 'node:net'
import { test } from 'node:test'
import fc from 'fast-check'
import { isInNetwork, parseIp, parseIpNetwork } from '../../src/base/ip.ts'

test('addresses have one canonical form, and only IPv4-mapped ones become IPv4', () => {
  const forms = {
    '1.2.3.4': '1.2.3.4',
    '::ffff:1.2.3.4': '1.2.3.4',
    '::FFFF:102:304': '1.2.3.4',
    '::1.2.3.4': '::102:304',
    '0:0::1': '::1',
    '1::': '1::',
  }
  for (const [text, canonical] of Object.entries(forms)) {
    assert.equal(parseIp(text)?.toString(), canonical)
  }
})

test('ambiguous and malformed addresses are rejected', () => {
  const ipv4 = ['', '1', '1.2.3', '01.2.3.4', '0x1.2.3.4', '1.2.3.256', '1.2.3.4.5']
  const ipv6 = [':::', '1:2', '::1%eth0', 'g::', '1::2::3', '1:2:3:4:5:6:7:8:9', '1::2:']
  for (const text of [...ipv4, ...ipv6, '::ffff:01.2.3.4', '::ffff:0x1.2.3.4']) {
    assert.equal(parseIp(text), undefined, text)
  }
})

test('parseIp accepts the same zoneless addresses as node:net', () => {
  const part = fc.constantFrom('', '0', '1', '01', 'ffff', '00000', '1.2.3.4', '1.2.3.04', '1.2')
  fc.assert(
    fc.property(fc.array(part, { maxLength: 10, size: 'max' }), (parts) => {
      const text = parts.join(':')
      assert.equal(parseIp(text) !== undefined, isIP(text) !== 0, text)
    }),
    { numRuns: 20_000 },
  )
})

test('a network contains the addresses of its family that share its prefix', () => {
  const contains = (cidr: string, text: string): boolean => {
    const [network, address] = [parseIpNetwork(cidr), parseIp(text)]
    assert.ok(network && address)
    return isInNetwork(address, network)
  }
  assert.ok(contains('10.1.2.3/8', '::ffff:10.255.0.1'))
  assert.ok(!contains('10.0.0.0/9', '10.128.0.0'))
  assert.ok(contains('fd00::1', 'fd00::1') && !contains('fd00::1', 'fd00::2'))
  assert.ok(!contains('::/0', '10.0.0.1') && !contains('0.0.0.0/0', '::1'))
  for (const cidr of ['10.0.0.0/33', '10.0.0.0/08', '10.0.0.0/', '10/8', '::/129', '::/1/1']) {
    assert.equal(parseIpNetwork(cidr), undefined, cidr)
  }
})
