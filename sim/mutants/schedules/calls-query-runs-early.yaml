schedule: 1
name: calls-query-runs-early
seed: 2
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, calls: true, faults: [], only: [ c3.11@5600000, c3.12@6000000 ], watchers: 0, operations: 0, think-time: 400ms }
expect: { all-steps: false }
