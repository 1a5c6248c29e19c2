schedule: 1
name: calls-passed-runs
seed: 2
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { clients: 1, actors: true, custom: true, calls: true, faults: [ lose-calls ], watchers: 0, operations: 6, think-time: 400ms }
expect: { all-steps: false }
