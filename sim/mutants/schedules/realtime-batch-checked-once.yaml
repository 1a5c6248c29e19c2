schedule: 1
name: realtime-batch-checked-once
seed: 1
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, realtime: true, faults: [], only: [ c3.1@3259953, c3.2@3282511, c3.3@3304764 ], watchers: 0, operations: 0, think-time: 400ms }
expect: { all-steps: false }
