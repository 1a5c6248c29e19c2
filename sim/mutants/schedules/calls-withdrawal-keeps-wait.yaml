schedule: 1
name: calls-withdrawal-keeps-wait
seed: 1
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { clients: 3, actors: true, custom: true, calls: true, faults: [], only: [ c2.2@1617960, c2.3@2017960 ], watchers: 0, operations: 0, think-time: 400ms }
expect: { all-steps: false }
