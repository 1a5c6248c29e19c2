schedule: 1
name: actor-replay-discards
seed: 21
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { clients: 4, actors: true, watchers: 0, operations: 100, think-time: 200ms }
expect: { all-steps: false }
