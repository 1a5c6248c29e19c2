schedule: 1
name: job-acts-without-match
seed: 92
cluster: { nodes: 0, user-threads: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, workflows: true, faults: [ lose-calls, pause-clients, delay-messages, race-timers, delay-effects, repeat-effects, lose-results, reconnect-subscribers, evict-actors, drop-sockets, lose-broadcasts ], upgrade: 1.710786s, operations: 40, think-time: 100ms }
expect: { all-steps: false }
