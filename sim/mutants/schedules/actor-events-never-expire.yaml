schedule: 1
name: actor-events-never-expire
seed: 4
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { clients: 2, actors: true, custom: true, expiry: true, only: [ c0.1@4730178, c1.1@4730178 ], watchers: 0, operations: 0 }
expect: { all-steps: false }
