schedule: 1
name: workflows-retry-stays-cancelled
seed: 18
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, workflows: true, faults: [ pause-clients, repeat-effects, evict-actors ], upgrade: 4.066399s..5.81327s, watchers: 0, operations: 40, think-time: 400ms }
expect: { all-steps: false }
