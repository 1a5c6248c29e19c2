schedule: 1
name: worker-renewal-ignored
seed: 5
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, workers: true, faults: [], watchers: 0, operations: 20, think-time: 400ms }
expect: { all-steps: false }
