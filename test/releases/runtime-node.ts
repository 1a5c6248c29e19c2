/**
 * Runs a node of `runtime-actors.ts` from the config file in its first argument, and does what its
 * parent process asks for. The package `plasma-cluster` beside this file selects the release.
 */

import { startNode } from 'plasma-cluster/runtime'
import { stock, visits } from './runtime-actors.ts'

export type Order =
  | { readonly type: 'visit' | 'all' | 'inspect' | 'stop' }
  | { readonly type: 'put'; readonly item: string; readonly count: number }

const PATIENTLY = { attempts: 100 }

const actors = new URL('./runtime-actors.ts', import.meta.url)
const node = await startNode({ config: process.argv[2] as string, actors })

function follow(order: Order): Promise<unknown> {
  switch (order.type) {
    case 'visit':
      return node.ask(visits.at(node.name), { kind: 'visit' })
    case 'put':
      return node.ask(
        stock.at(node.name),
        { kind: 'put', item: order.item, count: order.count },
        PATIENTLY,
      )
    case 'all':
      return node.ask(stock.at(node.name), { kind: 'all' }, PATIENTLY)
    case 'inspect':
      return node.inspect(stock).then((replica) => ({ ok: true, value: replica?.state }))
    case 'stop':
      return node.stop().then(() => process.exit())
  }
}

process.on('message', async (order: Order) => process.send?.(await follow(order)))
process.send?.({ ok: true })
