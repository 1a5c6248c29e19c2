schedule: 1
name: job-acts-on-later-run
seed: 76
cluster: { nodes: 0, user-threads: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, workflows: true, faults: [ lose-calls, pause-clients, crash-clients, delay-timers, reconnect-subscribers, evict-actors, lose-broadcasts ], upgrade: 73.16ms..80.346ms, operations: 40, think-time: 10ms }
expect: { all-steps: false }
