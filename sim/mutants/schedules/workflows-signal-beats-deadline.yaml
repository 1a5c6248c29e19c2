schedule: 1
name: workflows-signal-beats-deadline
seed: 28
cluster: { nodes: 0, flare: { split-size: 64MiB } }
workload: { actors: true, custom: true, workflows: true, clients: 4, operations: 80, think-time: 100ms, upgrade: 2s, faults: [delay-timers] }
expect: { all-steps: false }
