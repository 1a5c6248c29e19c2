schedule: 1
name: actor-invalid-state-kept
seed: 3
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { clients: 4, actors: true, operations: 40, think-time: 20ms }
expect: { all-steps: false }
