/** Addresses that a node must not fetch from on behalf of an external issuer (server-side request forgery). */

import { type IpAddress, isInNetwork, parseIp, parseIpNetwork } from '../../../../base/ip.ts'

/** Cloud metadata services outside the link-local ranges: Alibaba Cloud, Azure, and AWS over IPv6. */
const METADATA = ['100.100.100.200/32', '168.63.129.16/32', 'fd00:ec2::/32']
/** Deprecated IPv4-compatible addresses, which ipaddr.js classifies as public. */
const IPV4_COMPATIBLE = '::/96'

/**
 * Metadata services, link-local addresses and unparsable text are always forbidden. Other special-purpose ranges
 * (loopback, private, reserved and so on) are forbidden unless an administrator has allowed the origin.
 */
export function isForbidden(text: string, isAllowedOrigin: boolean): boolean {
  const address = parseIp(text)
  if (address === undefined) return true
  const range = address.range()
  if (range === 'linkLocal' || METADATA.some((cidr) => isIn(address, cidr))) return true
  return !isAllowedOrigin && (range !== 'unicast' || isIn(address, IPV4_COMPATIBLE))
}

function isIn(address: IpAddress, cidr: string): boolean {
  const network = parseIpNetwork(cidr)
  return network !== undefined && isInNetwork(address, network)
}
