schedule: 1
name: worker-takes-too-many
seed: 6
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { clients: 3, actors: true, custom: true, workers: true, faults: [ delay-messages, delay-timers, reconnect-subscribers, lose-broadcasts ], watchers: 0, operations: 40, duration: 9s, think-time: 400ms }
expect: { all-steps: false }
