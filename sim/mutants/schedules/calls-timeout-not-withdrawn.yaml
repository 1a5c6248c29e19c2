schedule: 1
name: calls-timeout-not-withdrawn
seed: 1
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { clients: 1, actors: true, custom: true, calls: true, faults: [], only: [ c0.13@6207720 ], watchers: 0, operations: 0, think-time: 400ms }
expect: { all-steps: false }
