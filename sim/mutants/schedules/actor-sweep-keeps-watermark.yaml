schedule: 1
name: actor-sweep-keeps-watermark
seed: 2
cluster: { flare: { split-size: 64MiB } }
workload: { clients: 3, actors: true, custom: true, expiry: true, only: [ c1.1@656469 ], watchers: 0, operations: 0 }
expect: { all-steps: false }
