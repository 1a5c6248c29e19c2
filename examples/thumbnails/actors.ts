/** Makes thumbnails of an album's photos. Its nodes need neither the files nor the native addon. */

import { z } from 'plasma-cluster/actors'
import { defineWorkflow } from 'plasma-cluster/workflows'
import { thumbnails } from './effects.ts'

const widths = [64, 256, 1024]

export const album = defineWorkflow({
  kind: 'album',
  input: z.array(z.string()),
  effects: [thumbnails],
  *run(files, flow) {
    const photos = files.map((file) => () => flow.run('resize', thumbnails, { file, widths }))
    return yield* flow.all('photos', photos)
  },
})
