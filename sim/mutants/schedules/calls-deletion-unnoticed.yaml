schedule: 1
name: calls-deletion-unnoticed
seed: 1
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, calls: true, faults: [], only: [ c0.11@5200000, c3.10@5200000 ], watchers: 0, operations: 0, think-time: 400ms }
expect: { all-steps: false }
