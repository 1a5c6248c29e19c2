schedule: 1
name: actor-key-forgotten
seed: 6
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { clients: 4, actors: true, watchers: 0, operations: 40, think-time: 50ms }
expect: { all-steps: false }
