/** The limits of one `BatchAuthorize` or `Simulate` call. */

export const MAX_BATCH = 1_000
/** Each range is evaluated per project subrange, and there may be thousands of those. */
export const MAX_RANGES = 20
