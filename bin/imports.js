/**
 * A resolve hook for this package's relative imports, which are always complete paths. Skipping
 * Node's file lookup saves a quarter of a node's load time. Other imports resolve as usual.
 */

import module from 'node:module'

const ours = new URL('..', import.meta.url).href
const others = `${ours}node_modules/`
const formats = { ts: 'module-typescript', js: 'module' }

module.registerHooks?.({
  resolve(specifier, context, next) {
    const { parentURL = '' } = context
    const format = formats[specifier.slice(specifier.lastIndexOf('.') + 1)]
    const isOurs =
      specifier.startsWith('.') && parentURL.startsWith(ours) && !parentURL.startsWith(others)
    if (!isOurs || format === undefined) return next(specifier, context)
    return { url: new URL(specifier, parentURL).href, format, shortCircuit: true }
  },
})
