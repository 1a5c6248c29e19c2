schedule: 1
name: workflows-parking-drops-backoff
seed: 13
cluster: { nodes: 0, shards: 2, user-threads: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, workflows: true, faults: [ evict-actors ], upgrade: 230.817ms..324.952ms, operations: 40, think-time: 10ms }
expect: { all-steps: false }
