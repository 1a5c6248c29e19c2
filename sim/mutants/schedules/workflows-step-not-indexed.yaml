schedule: 1
name: workflows-step-not-indexed
seed: 47
cluster: { nodes: 0, flare: { split-size: 64MiB } }
workload: { actors: true, custom: true, workflows: true, clients: 4, operations: 80, think-time: 100ms, upgrade: 2s, faults: [delay-messages, delay-timers, race-timers, evict-actors] }
expect: { all-steps: false }
