schedule: 1
name: actor-ack-covers-others
seed: 1
cluster: { nodes: 1, flare: { split-size: 64KiB } }
workload: { clients: 1, actors: true, watchers: 0, operations: 80, duration: 14s, think-time: 100ms }
expect: { all-steps: false }
