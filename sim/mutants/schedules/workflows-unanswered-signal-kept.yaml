schedule: 1
name: workflows-unanswered-signal-kept
seed: 36
cluster: { nodes: 0, shards: 2, user-threads: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, workflows: true, faults: [ lose-results, evict-actors ], upgrade: 1.459737s..2.208903s, operations: 40, think-time: 100ms }
expect: { all-steps: false }
