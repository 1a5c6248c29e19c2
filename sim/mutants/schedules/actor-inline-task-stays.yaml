schedule: 1
name: actor-inline-task-stays
seed: 52
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { clients: 4, actors: true, watchers: 0, operations: 50, think-time: 100ms }
expect: { all-steps: false }
