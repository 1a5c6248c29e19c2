schedule: 1
name: workflows-priority-ignored
seed: 35
cluster: { nodes: 0, flare: { split-size: 64MiB } }
workload: { actors: true, custom: true, workflows: true, clients: 12, operations: 240, think-time: 20ms, upgrade: 2s, faults: [delay-messages, delay-timers, race-timers, evict-actors] }
expect: { all-steps: false }
