schedule: 1
name: actor-timer-early
seed: 1
cluster: { nodes: 1, flare: { split-size: 64KiB } }
workload: { clients: 1, actors: true, watchers: 0, operations: 11, think-time: 100ms }
expect: { all-steps: false }
