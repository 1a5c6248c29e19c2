/** The gRPC metadata by which a routing client learns the leaders of regions. */

/** Request metadata that enables leader hints. */
export const LEADER_HINT_REQUEST = 'flaredb-routes'
/**
 * Response metadata, set if one region on another node served the call: the region ID and its
 * leader, such as `85 n2`.
 */
export const LEADER_HINT = 'flaredb-leader'
