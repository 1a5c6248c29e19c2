schedule: 1
name: calls-cancel-not-withdrawn
seed: 6
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { clients: 1, actors: true, custom: true, calls: true, faults: [ delay-messages, delay-timers, reconnect-subscribers, lose-broadcasts ], only: [ c0.6@6000000, c0.7@6297687 ], watchers: 0, operations: 0, think-time: 400ms }
expect: { all-steps: false }
