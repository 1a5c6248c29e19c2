schedule: 1
name: actor-cancel-denies-attempt
seed: 24
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { clients: 4, actors: true, watchers: 0, operations: 80, think-time: 100ms }
expect: { all-steps: false }
