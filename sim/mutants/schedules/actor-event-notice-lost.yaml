schedule: 1
name: actor-event-notice-lost
seed: 25
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { clients: 4, actors: true, watchers: 0, operations: 50, think-time: 200ms }
expect: { all-steps: false }
