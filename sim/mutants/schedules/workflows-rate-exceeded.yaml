schedule: 1
name: workflows-rate-exceeded
seed: 1
cluster: { nodes: 0, flare: { split-size: 64MiB } }
workload: { actors: true, custom: true, workflows: true, clients: 4, operations: 80, think-time: 100ms, upgrade: 0s, faults: [] }
expect: { all-steps: false }
