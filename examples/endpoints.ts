/** The endpoints from PLASMA_ENDPOINTS, or those of examples/three-nodes. */
const { PLASMA_ENDPOINTS = '127.0.0.1:2379,127.0.0.1:2479,127.0.0.1:2579' } = process.env

export const endpoints = PLASMA_ENDPOINTS.split(',')
