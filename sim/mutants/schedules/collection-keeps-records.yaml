schedule: 1
name: collection-keeps-records
seed: 2
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { clients: 1, actors: true, lifetime: true, watchers: 0, operations: 1, think-time: 900ms }
expect: { all-steps: false }
