schedule: 1
name: workflows-retry-renews-every-key
seed: 2
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, workflows: true, faults: [], upgrade: 5.793281s..8.198567s, watchers: 0, operations: 31, think-time: 400ms }
expect: { all-steps: false }
