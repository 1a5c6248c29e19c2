schedule: 1
name: actor-exception-not-replied
seed: 39
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { clients: 4, actors: true, watchers: 0, operations: 50, think-time: 100ms }
expect: { all-steps: false }
