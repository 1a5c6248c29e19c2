schedule: 1
name: actor-sweep-leaves-rows
seed: 1
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { clients: 3, actors: true, custom: true, expiry: true, only: [ c2.1@4617959 ], watchers: 0, operations: 0 }
expect: { all-steps: false }
