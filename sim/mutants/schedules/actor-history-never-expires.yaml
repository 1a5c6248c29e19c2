schedule: 1
name: actor-history-never-expires
seed: 2
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { clients: 3, actors: true, custom: true, expiry: true, only: [ c1.1@5187935, c2.1@5187935 ], watchers: 0, operations: 0 }
expect: { all-steps: false }
