schedule: 1
name: workflows-retry-loses-saved
seed: 16
cluster: { nodes: 0, user-threads: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, workflows: true, faults: [ lose-calls, race-timers, evict-actors, drop-sockets, lose-broadcasts ], upgrade: 1.391615s..1.59803s, operations: 40, think-time: 100ms }
expect: { all-steps: false }
