/** What the workflow and its worker agree on. */

import { declareEffect, z } from 'plasma-cluster/actors'

/** Writes a smaller copy of the file for each width, and returns their names. */
export const thumbnails = declareEffect({
  name: 'thumbnails',
  queue: 'images',
  input: z.object({ file: z.string(), widths: z.array(z.int().positive()) }),
  output: z.array(z.string()),
  timeoutMs: 600_000,
})
