schedule: 1
name: schedule-pause-drops-queue
seed: 37
cluster: { nodes: 0, user-threads: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, workflows: true, faults: [ pause-clients, crash-clients, race-timers, delay-effects, reconnect-subscribers, drop-sockets ], upgrade: 567.098ms, operations: 40, think-time: 100ms }
expect: { all-steps: false }
