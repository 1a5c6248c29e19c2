schedule: 1
name: actor-ack-covers-others
seed: 3
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { clients: 1, actors: true, watchers: 0, operations: 80, think-time: 100ms }
expect: { all-steps: false }
