schedule: 1
name: calls-deletion-keeps-requests
seed: 6
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { clients: 3, actors: true, custom: true, calls: true, faults: [ delay-messages, delay-timers, reconnect-subscribers, lose-broadcasts ], only: [ c2.12@4829474 ], watchers: 0, operations: 0, think-time: 400ms }
expect: { all-steps: false }
