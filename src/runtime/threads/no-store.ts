/** Stands in for the store on a thread that has none. */

import type { Store } from '../../storage/store.ts'
import type { StoreHandle } from './deps.ts'

const NO_STORE = new Proxy({} as Store, {
  get: (_, name) => () => {
    throw new Error(`this thread has no store, but ${String(name)} was called`)
  },
})

export const openNoStore = async (): Promise<StoreHandle> => ({ store: NO_STORE, async close() {} })
