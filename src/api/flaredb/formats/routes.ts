/** Fields beside calls of FlareDB, by which a client that can route hears who leads a region. */

/** Sent by the client: it wants to hear. */
export const ROUTES_WANTED = 'flaredb-routes'
/** Beside an answer for one region that came from another node: `85 n2`, the region and its leader. */
export const LEADER_TOLD = 'flaredb-leader'
