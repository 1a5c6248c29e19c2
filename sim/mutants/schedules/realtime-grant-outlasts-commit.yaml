schedule: 1
name: realtime-grant-outlasts-commit
seed: 1
cluster: { nodes: 0, flare: { split-size: 1MiB } }
workload: { actors: true, custom: true, realtime: true, clients: 4, operations: 40, think-time: 1ms }
expect: { all-steps: false }
