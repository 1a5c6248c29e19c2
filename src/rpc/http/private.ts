/** Headers of answers that are for one reader: they belong in no cache, and no page of another site may read them. */
export const PRIVATE = {
  'cache-control': 'no-store',
  pragma: 'no-cache',
  'content-security-policy': "default-src 'none'; frame-ancestors 'none'",
  'strict-transport-security': 'max-age=31536000',
}
