/** The gRPC metadata by which a routing client learns the leaders of regions. */

/** Request metadata: the client wants leader hints. */
export const LEADER_HINT_REQUEST = 'flaredb-routes'
/**
 * Response metadata of a call that one region on another node served: its ID and leader, as `85
 * n2`.
 */
export const LEADER_HINT = 'flaredb-leader'
