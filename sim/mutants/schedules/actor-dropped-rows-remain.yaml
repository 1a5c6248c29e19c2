schedule: 1
name: actor-dropped-rows-remain
seed: 2
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { actors: true, clients: 4, operations: 80, think-time: 20ms }
expect: { all-steps: false }
