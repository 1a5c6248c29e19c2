schedule: 1
name: workflows-refusal-redone
seed: 20
cluster: { nodes: 0, user-threads: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, workflows: true, faults: [ crash-clients, race-timers, delay-effects, repeat-effects, lose-results, evict-actors, drop-sockets, lose-broadcasts ], upgrade: 1.484004s, operations: 40, think-time: 100ms }
expect: { all-steps: false }
