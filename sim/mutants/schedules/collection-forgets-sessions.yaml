schedule: 1
name: collection-forgets-sessions
seed: 4
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { clients: 1, actors: true, lifetime: true, watchers: 0, operations: 3, think-time: 900ms }
expect: { all-steps: false }
