schedule: 1
name: workflows-refunded-step-guessed
seed: 345
cluster: { nodes: 0, shards: 2, user-threads: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, workflows: true, faults: [ lose-calls, pause-clients, crash-clients, delay-messages, delay-timers, delay-effects, repeat-effects, half-close-sockets, lose-broadcasts ], upgrade: 254.523ms, operations: 40, think-time: 10ms }
expect: { all-steps: false }
