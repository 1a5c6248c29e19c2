/**
 * Places orders, and shows how each ends. Run `PAYMENTS_URL=http://127.0.0.1:4242 PAYMENTS_KEY=test npm start --
 * --set 'actors=[../shop/shop.ts]'`, then `npm run example examples/shop/main.ts`.
 */

import { randomUUID } from 'node:crypto'
import { connect } from 'plasma-cluster/client'
import { endpoints } from '../endpoints.ts'
import { startPaymentApi } from './payment-api.ts'
import { order, stock } from './shop.ts'

const api = await startPaymentApi(4242, 'test', 0.7)
const client = connect({ endpoints })

async function buy(cents: number): Promise<void> {
  const key = randomUUID()
  await client.actor(order, key).place({ sku: 'tea', count: 1, cents })
  for await (const { data: status } of client.actors.subscribe(order, key, { after: 0 })) {
    let line = `${cents} cents: ${status}, charged ${api.charges.get(key) ?? 0} times`
    if (status === 'paid') {
      const webhook = client.actors.actor(order, key, { idempotencyKey: 'notice-1' })
      await webhook.shipped({})
      line += `, ${await webhook.shipped({})} parcel after two equal notices`
    }
    console.log(line)
    return
  }
}

await client.actor(stock, 'tea').add(10)
await Promise.all(Array.from({ length: 12 }, (_, i) => buy(510 + i)))
client.close()
api.close()
