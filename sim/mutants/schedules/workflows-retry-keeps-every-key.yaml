schedule: 1
name: workflows-retry-keeps-every-key
seed: 13
cluster: { flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, workflows: true, faults: [], upgrade: 5.793281s..8.198567s, watchers: 0, operations: 40, duration: 6s, think-time: 400ms }
expect: { all-steps: false }
