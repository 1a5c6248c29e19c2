/** The fixed files of a project from `plasma new`. */

export const ACTOR = `import { defineDurableActor, handler, query, z } from 'plasma/actors'

export const counter = defineDurableActor({
  kind: 'counter',
  state: z.object({ count: z.number().default(0) }),
  handlers: {
    add: handler(z.object({ by: z.number().int() }), (state, { by }) => {
      state.count += by
      return state.count
    }),
    get: query(z.void(), (state) => state.count),
  },
})
`

export const ACTOR_TEST = `import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ActorError, simulate } from 'plasma/sim'
import { counter } from './actors.ts'

const FAULT_CODES = ['unavailable', 'overloaded', 'undetermined']

test('every acknowledged call counts once, through crashes and partitions', async () => {
  await simulate({
    actors: [counter],
    seeds: 3,
    setup: () => ({ started: 0, acknowledged: 0 }),
    async workload({ cluster, running, shared }) {
      while (running()) {
        shared.started++
        try {
          await cluster.actor(counter, 'visits').add({ by: 1 })
          shared.acknowledged++
        } catch (error) {
          // A fault can outlast the call's timeout. The call may then have been applied or not.
          if (!(error instanceof ActorError && FAULT_CODES.includes(error.code))) throw error
        }
      }
    },
    async check({ cluster, shared }) {
      const count = await cluster.actor(counter, 'visits').get()
      assert.ok(count >= shared.acknowledged, 'a call was lost')
      assert.ok(count <= shared.started, 'a call was applied twice')
    },
  })
})
`

export const COMMANDS = `npm install
npm test     # runs the actor in the simulator
npm start    # runs it on three local nodes; then, in another terminal:
npx plasma actor call counter visits add '{"by": 1}'`

export const readme = (name: string): string => `# ${name}

| File | Contents |
| --- | --- |
| \`actors.ts\` | A durable actor. The nodes run every actor that this file exports. |
| \`actors.test.ts\` | Its test, which runs a cluster in the simulator and injects faults |
| \`cluster\` | The configs of three nodes on this machine, without access control |

\`\`\`sh
${COMMANDS}
\`\`\`

\`npm run check\` checks the types. Restart the nodes after you change an actor.

The dependency \`plasma\` is a link to the copy that created this project. On another machine, run \`npm install PATH\`
with the path of a copy or of its tarball. The documentation is in \`node_modules/plasma/docs\`; start with \`tutorial.md\`.
`

export const GITIGNORE = `node_modules/
cluster/data/
.plasma/
sim-failures/
`
