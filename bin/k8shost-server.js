#!/usr/bin/env node
/** `k8shost-server` is an alias for `plasma k8s server`. */

process.argv.splice(2, 0, 'k8s', 'server')
await import('./plasma.js')
