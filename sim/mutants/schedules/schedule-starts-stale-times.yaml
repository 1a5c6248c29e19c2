schedule: 1
name: schedule-starts-stale-times
seed: 48
cluster: { nodes: 0, shards: 2, user-threads: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, workflows: true, faults: [ lose-calls, crash-clients, race-timers, delay-effects, repeat-effects, lose-results, reconnect-subscribers, evict-actors, half-close-sockets, lose-broadcasts ], upgrade: 1.839425s, operations: 40, think-time: 100ms }
expect: { all-steps: false }
