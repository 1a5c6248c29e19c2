/** A session on the wire: a timestamp of 8 bytes, and a MAC of 16. */

export const SESSION_ID_BYTES = 8
export const SESSION_BYTES = 24
